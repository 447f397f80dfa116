/** Why a node did not start, in one line that names the setting to change, and the exit code that goes with it. */
import { CliError } from '../errors.ts';
import { EXIT_CODES } from '../exit-codes.ts';
import type { NodeSettings } from '../settings/settings.ts';
import { peerPortOf } from './ports.ts';

/** Error codes of the node and the engine that mean that this node cannot use the directory now. */
const DATA_DIRECTORY_CODES: readonly unknown[] = ['NODE_WRONG_DIRECTORY', 'LSM_LOCKED', 'LSM_INCOMPATIBLE_FORMAT'];

/** Descriptions of system errors for a directory that a retry cannot fix. */
const UNUSABLE: Readonly<Record<string, string>> = {
  ENOTDIR: 'a part of that path is a file, not a directory',
  EEXIST: 'a part of that path is a file, not a directory',
  EACCES: 'this user may not read and write there',
  EPERM: 'this user may not read and write there',
  EROFS: 'that file system cannot be written to',
  ENAMETOOLONG: 'that path is too long',
  ENOENT: 'no directory can be made there',
  ELOOP: 'the path has a loop of symbolic links',
};

export function describeStartError(error: unknown, settings: NodeSettings): CliError {
  const message = error instanceof Error ? error.message.split('\n', 1)[0] : String(error);
  const code = textField(error, 'code');
  const cause = { cause: error };
  if (code === 'NODE_BAD_CONFIG' || code === 'NODE_IDENTITY_CONFLICT') {
    return new CliError('CLI_BAD_CONFIG', `${message}`, { ...cause, advice: textField(error, 'advice') });
  }
  if (code === 'NODE_NEWER_FORMAT') {
    const text = `${settings.id} cannot start: ${message} (${code})`;
    return new CliError('CLI_CANNOT_START', text, { ...cause, exitCode: EXIT_CODES.dataDirectory });
  }
  if (code === 'RING_MEMBERS') return new CliError('CLI_BAD_CONFIG', `--initial-members: ${message}`, cause);
  if (code === 'NODE_PORT_IN_USE' || code === 'EADDRINUSE') {
    const hint = message?.includes('--') ? '' : `; --port and --peer-port choose ports other than ${portsOf(settings)}`;
    return new CliError('CLI_PORT_IN_USE', `${message}${hint}`, cause);
  }
  const about = `${settings.id} cannot start on data directory ${settings.data}:`;
  const unusable = DATA_DIRECTORY_CODES.includes(code) ? message : reasonOfSystem(error);
  if (unusable === undefined) {
    const advice = code === 'LSM_CORRUPTION' ? damageAdvice(settings) : '';
    return new CliError('CLI_CANNOT_START', `${about} ${message}${codeText(code)}${advice}`, cause);
  }
  return new CliError('CLI_CANNOT_START', `${about} ${unusable} (the directory is set by --data)`, {
    ...cause,
    exitCode: EXIT_CODES.dataDirectory,
  });
}

/** Damage prevents the start only if no other node has the data. */
function damageAdvice({ data }: NodeSettings): string {
  const save = `"kvd db repair ${data} --salvage --in-place" saves what can be read`;
  return `; no other node has this data: replace the directory with a backup; without one, ${save}`;
}

/** The engine wraps what the system said: the first known code of the chain counts. */
function reasonOfSystem(error: unknown): string | undefined {
  for (let at: unknown = error; at instanceof Error; at = at.cause) {
    const code = textField(at, 'code') ?? '';
    // For a file, ENOENT means something else: a file that should exist is missing.
    if (code === 'ENOENT' && textField(at, 'syscall') !== 'mkdir') continue;
    if (Object.hasOwn(UNUSABLE, code)) return `${UNUSABLE[code]} (${code}${placeOf(at)})`;
  }
  return undefined;
}

function placeOf(error: Error): string {
  const path = textField(error, 'path');
  return path === undefined ? '' : `, ${path}`;
}

function textField(error: unknown, name: string): string | undefined {
  const value = error instanceof Error ? (error as unknown as Readonly<Record<string, unknown>>)[name] : undefined;
  return typeof value === 'string' ? value : undefined;
}

function portsOf(settings: NodeSettings): string {
  return `${settings.port} and ${peerPortOf(settings)}`;
}

function codeText(code: string | undefined): string {
  return code === undefined ? '' : ` (${code})`;
}
