/** Errors of the file system as errors of the engine. */
import { LsmError } from '../errors.ts';
import { errorCode, type FileError, messageOf } from './file-error.ts';
import type { File, FileSystem } from './file-system.ts';

const NO_SPACE_CODES = new Set(['ENOSPC', 'EDQUOT', 'LSM_NO_SPACE']);
const OUT_OF_FILES_CODES = new Set(['EMFILE', 'ENFILE']);

/** LSM_NO_SPACE for a full disk, else LSM_IO; an LsmError stays as it is. */
export function ioError(cause: unknown, action: string, file: string): LsmError {
  if (cause instanceof LsmError) return cause;
  const code = errorCode(cause);
  const message = `cannot ${action} ${file}: ${messageOf(cause)}`;
  return new LsmError(code !== undefined && NO_SPACE_CODES.has(code) ? 'LSM_NO_SPACE' : 'LSM_IO', message, {
    cause,
    file,
  });
}

/** What the file system threw as an LsmError; anything else, such as a mistake in this package, as it is. */
export function typed(cause: unknown, action: string, file: string): unknown {
  return errorCode(cause) === undefined ? cause : ioError(cause, action, file);
}

/** True for a full disk, whatever wrapped the error since. */
export function isNoSpace(error: unknown): boolean {
  return hasCode(error, NO_SPACE_CODES);
}

/** True for a full disk and for too many open files, whatever wrapped the error since: later the same may succeed. */
export function isPassing(error: unknown): boolean {
  return isNoSpace(error) || hasCode(error, OUT_OF_FILES_CODES);
}

function hasCode(error: unknown, codes: ReadonlySet<string>): boolean {
  for (let at = error; at !== undefined && at !== null; at = (at as { cause?: unknown }).cause) {
    if (codes.has(errorCode(at) ?? '')) return true;
  }
  return false;
}

/** The process, or the machine, has reached its limit of open files. That is temporary. */
export function isOutOfFiles(error: unknown): error is FileError {
  return OUT_OF_FILES_CODES.has(errorCode(error) ?? '');
}

/** How file systems say that the disk does not give the bytes back. Too many open files, say, or a missing right are other matters. */
const UNREADABLE_CODES = new Set(['EIO', 'EUCLEAN', 'EBADMSG']);

/** True when the bytes that were asked for are damaged, or the disk does not give them back. */
export function isLostForGood({ code, cause }: LsmError): boolean {
  const ofSystem = errorCode(cause);
  return code === 'LSM_CORRUPTION' || (code === 'LSM_IO' && (ofSystem === undefined || UNREADABLE_CODES.has(ofSystem)));
}

export function readWhole(file: File, name: string): Buffer {
  try {
    const bytes = Buffer.allocUnsafeSlow(file.size());
    const read = file.read(bytes, 0);
    if (read !== bytes.length) throw new Error(`read ${read} of ${bytes.length} bytes`);
    return bytes;
  } catch (cause) {
    throw new LsmError('LSM_IO', `${name} cannot be read`, { cause, file: name });
  }
}

export function openToRead(fileSystem: FileSystem, path: string, file: string): File {
  try {
    return fileSystem.open(path, 'read');
  } catch (cause) {
    throw new LsmError('LSM_IO', `${file} cannot be opened`, { cause, file });
  }
}

/** Closes the file after `use`, which must be synchronous, also if it throws. */
export function withFile<Result>(file: File, use: (file: File) => Result): Result {
  try {
    return use(file);
  } finally {
    file.close();
  }
}

/** The result of `read`, or undefined if its bytes are lost for good. Any other error is thrown. */
export function unlessLost<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof LsmError && isLostForGood(error)) return undefined;
    throw error;
  }
}
