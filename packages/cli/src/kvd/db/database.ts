/** Finds an engine directory for the tools, opens it with what it was written with, and explains errors. */
import { basename, dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { directoryKind, NodeFileSystem, Engine, type EngineOptions, inspect, LsmError } from '@kvd/node/engine';
import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import type { Terminal } from '../../terminal.ts';
import { refuseNewerFormat } from '../format-check.ts';

/** What every `kvd db` command is given. */
export interface DatabaseContext {
  /** The directory as the user typed it. */
  readonly directory: string;
  readonly flags: Flags;
  readonly json: boolean;
  readonly terminal: Terminal;
  /** Progress bars may be drawn. */
  readonly isWatched: boolean;
  /** The files of `--extension`. */
  readonly extensions: readonly string[];
  /** One line of JSON, or the lines for people. */
  print(value: unknown, lines: () => readonly string[]): void;
}

/** System errors for a directory that a retry cannot fix. */
const UNUSABLE: Readonly<Record<string, string>> = {
  ENOTDIR: 'it, or a part of that path, is a file, not a directory',
  EACCES: 'this user may not read and write there',
  EPERM: 'this user may not read and write there',
  EROFS: 'that file system cannot be written to',
  ENAMETOOLONG: 'that path is too long',
  ELOOP: 'the path has a loop of symbolic links',
};

/**
 * The engine's directory: the one that was named, or `engine` in it when that is a node's data directory.
 * Throws CliError CLI_DATABASE_UNUSABLE.
 */
export function findDatabase(directory: string): string {
  refuseNewerNode(directory);
  return guardedSync(directory, () => {
    const kind = directoryKind(directory);
    if (kind === 'engine') return directory;
    const inside = `${withoutSlash(directory)}/engine`;
    if (kind === 'other' && directoryKind(inside) === 'engine') return inside;
    const what = {
      missing: 'there is no such directory',
      empty: 'it is empty',
      other: hasNodes(directory)
        ? `it contains the directories of several nodes; name one of them, for example ${withoutSlash(directory)}/node-1`
        : 'it contains no engine files',
    };
    throw new CliError('CLI_DATABASE_UNUSABLE', `${directory} is no database: ${what[kind]}`);
  });
}

/** The engines of the consistent databases, if `directory` is a node's data directory. */
export function consistentEngines(directory: string): readonly string[] {
  const databases = `${withoutSlash(directory)}/consistent`;
  return guardedSync(databases, () => {
    const numbers = directoryKind(databases) === 'other' ? new NodeFileSystem().readdir(databases) : [];
    const folders = numbers.filter((name) => /^\d+$/.test(name)).flatMap((name) => [`${name}/a`, `${name}/b`]);
    return folders.map((folder) => `${databases}/${folder}`).filter((path) => directoryKind(path) === 'engine');
  });
}

/** `directory` may be a node's data directory or the engine in it. */
function refuseNewerNode(directory: string): void {
  const path = resolve(directory);
  try {
    refuseNewerFormat(withoutSlash(directory));
    if (basename(path) === 'engine') refuseNewerFormat(dirname(path));
  } catch (cause) {
    throw new CliError('CLI_DATABASE_UNUSABLE', `${(cause as Error).message} (NODE_NEWER_FORMAT)`, { cause });
  }
}

/** The data directory of a node was named, and `path` is the engine in it. */
export function isOfNode(directory: string, path: string): boolean {
  return withoutSlash(path) !== withoutSlash(directory);
}

export function withoutSlash(path: string): string {
  return path.replace(/\/+$/, '');
}

/** Whether the directory holds the directories of nodes, as `npm start` creates them. */
function hasNodes(directory: string): boolean {
  return directoryKind(`${directory}/node-1/engine`) === 'engine';
}

/** Throws CliError CLI_DATABASE_UNUSABLE unless the directory is missing or empty. */
export function assertVacant(directory: string, flag: string): void {
  const kind = guardedSync(directory, () => directoryKind(directory));
  if (kind === 'missing' || kind === 'empty') return;
  throw new CliError('CLI_DATABASE_UNUSABLE', `${directory} is not empty: ${flag} takes a new directory`);
}

export interface OpenFlags {
  /** Files of modules with merge operators or compaction filters. */
  readonly extensions?: readonly string[];
  readonly options?: EngineOptions;
}

/** Opens it with its own merge operator, runs `body`, and closes it however that ends. Throws CliError. */
export async function withDatabase<T>(
  directory: string,
  { extensions = [], options = {} }: OpenFlags,
  body: (engine: Engine) => Promise<T>,
): Promise<T> {
  return guarded(directory, async () => {
    const { mergeOperatorName } = await inspect(directory);
    const extensionModules = extensions.map((file) => pathToFileURL(file).href);
    const engine = await Engine.open(directory, { ...options, mergeOperatorName, extensionModules });
    const result = await body(engine).catch(async (error: unknown) => {
      // Report the first error, not a later one from closing.
      await engine.close().catch(() => {});
      throw error;
    });
    await engine.close();
    return result;
  });
}

/** Errors of the engine as errors for the person at the terminal. */
export async function guarded<T>(directory: string, body: () => Promise<T>): Promise<T> {
  try {
    return await body();
  } catch (error) {
    throw describeDatabaseError(error, directory);
  }
}

function guardedSync<T>(directory: string, body: () => T): T {
  try {
    return body();
  } catch (error) {
    throw describeDatabaseError(error, directory);
  }
}

/** An error that is not from the engine is returned unchanged. */
function describeDatabaseError(error: unknown, directory: string): unknown {
  if (!(error instanceof LsmError)) return error;
  const { code, message } = error;
  const options = { cause: error };
  if (code === 'LSM_LOCKED') {
    const who = ownerOf(message);
    return new CliError(
      'CLI_DATABASE_UNUSABLE',
      `${directory} is in use${who}; stop what uses it first (${code})`,
      options,
    );
  }
  if (code === 'LSM_INCOMPATIBLE_FORMAT') {
    const text = `${message}: this version cannot read it and has changed nothing (${code})`;
    return new CliError('CLI_DATABASE_UNUSABLE', text, options);
  }
  if (code === 'LSM_CORRUPTION') {
    const advice = `"kvd db verify ${directory}" lists all corruption`;
    return new CliError('CLI_DATABASE_DAMAGED', `${message} (${code}); ${advice}`, options);
  }
  if (code === 'LSM_OPTIONS') return new CliError('CLI_BAD_USAGE', `${message}${hintOf(message)} (${code})`, options);
  const reason = reasonOfSystem(error);
  if (reason !== undefined)
    return new CliError('CLI_DATABASE_UNUSABLE', `${directory} cannot be used: ${reason}`, options);
  return new CliError('CLI_COMMAND_FAILED', `${message} (${code})`, options);
}

function ownerOf(message: string): string {
  const owner = /in use by (process \d+ on [^,]+)/.exec(message)?.[1];
  return owner === undefined ? '' : ` by ${owner}`;
}

function hintOf(message: string): string {
  return message.includes('mergeOperatorName') ? '; --extension FILE names the module that has it' : '';
}

function reasonOfSystem(error: unknown): string | undefined {
  for (let at: unknown = error; at instanceof Error; at = at.cause) {
    const { code } = at as NodeJS.ErrnoException;
    if (code !== undefined && Object.hasOwn(UNUSABLE, code)) return `${UNUSABLE[code]} (${code})`;
  }
  return undefined;
}
