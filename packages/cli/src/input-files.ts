/**
 * Reads the text files that settings name. Such a file may be a pipe, which can be read only once. `kvd start` executes
 * itself again after it has read its settings (heap-limit.ts), so it hands the text of pipes on in a variable.
 */
import type { Buffer } from 'node:buffer';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { CliError } from './errors.ts';

const PIPED_VARIABLE = 'PIPED_INPUT_OF_KVD';
/** `scheme://…`, scp's `user@host:/…`, and the forms without slashes that restic uses. One letter is a Windows drive. */
const REMOTE_LOCATION = /^(?:[\w+.@-]{2,}:(?=\/)|(?:s3|gs|b2|azure|swift|sftp|rest|rclone):)/i;
const STANDARD_INPUT = ['-', '/dev/stdin'];

export class InputFiles {
  /** The text of pipes, by path. */
  readonly #piped: Map<string, string>;

  /** Removes the variable from `environment`, so that no child process inherits it. */
  constructor(environment: NodeJS.ProcessEnv) {
    this.#piped = new Map(JSON.parse(environment[PIPED_VARIABLE] ?? '[]'));
    delete environment[PIPED_VARIABLE];
  }

  /** The text without a byte order mark. `what` names the file in an error. Throws CliError CLI_BAD_CONFIG. */
  read(path: string, what: string): string {
    const known = this.#piped.get(path);
    if (known !== undefined) return known;
    try {
      // Standard input is read by its descriptor: if it is a socket, it cannot be opened by name.
      const isStandardInput = STANDARD_INPUT.includes(path);
      const text = decodeText(readFileSync(isStandardInput ? 0 : path));
      if (isStandardInput || path.startsWith('/dev/fd/') || !statSync(path).isFile()) this.#piped.set(path, text);
      return text;
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      throw new CliError('CLI_BAD_CONFIG', `cannot read the ${what} ${path}: ${reason}`, { cause: error });
    }
  }

  /** The variables that this process needs if it is executed again. */
  get variables(): Readonly<Record<string, string>> {
    return this.#piped.size === 0 ? {} : { [PIPED_VARIABLE]: JSON.stringify([...this.#piped]) };
  }
}

/** Windows tools write UTF-16, with a byte order mark. Bytes that are not valid become U+FFFD. */
export function decodeText(bytes: Buffer): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes);
}

/** The encoding of a text that begins with these bytes. */
export function encodingOf(start: Buffer): string {
  const mark = start.toString('hex', 0, 2);
  return mark === 'fffe' ? 'utf-16le' : mark === 'feff' ? 'utf-16be' : 'utf-8';
}

/**
 * A path as the user gave it. Replaces a leading `~`, which a shell leaves alone in a file, in a quoted variable and
 * after `=`. A path that exists as it is written is kept, because a node may have its data there.
 *
 * Throws CliError CLI_BAD_USAGE for a URL, which the file system would take for a local folder such as `s3:`.
 */
export function localPath(path: string): string {
  // The rest of the URL may hold a password.
  const [scheme] = REMOTE_LOCATION.exec(path.trimStart()) ?? [];
  if (scheme !== undefined) {
    throw new CliError(
      'CLI_BAD_USAGE',
      `'${scheme}…' is a URL or a remote location, and only local paths are supported. Use a local or mounted directory, and copy files with another tool. If it is a local path, put ./ before it`,
    );
  }
  return /^~(?:\/|$)/.test(path) && !existsSync(path) ? join(homedir(), path.slice(1)) : path;
}
