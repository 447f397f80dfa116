/** Errors with the codes that abstract-level defines. Its README, section "Errors", explains them. */
import { LsmError, type LsmErrorCode } from '@kvd/lsm';

type LevelErrorCode =
  | 'LEVEL_ABORTED'
  | 'LEVEL_CORRUPTION'
  | 'LEVEL_DATABASE_NOT_OPEN'
  | 'LEVEL_IO_ERROR'
  | 'LEVEL_LOCKED'
  | 'LEVEL_NOT_SUPPORTED'
  | 'LEVEL_READONLY';

/** `undefined` where abstract-level has no counterpart. */
const CODES: Readonly<Record<LsmErrorCode, LevelErrorCode | undefined>> = {
  LSM_LOCKED: 'LEVEL_LOCKED',
  LSM_CORRUPTION: 'LEVEL_CORRUPTION',
  LSM_IO: 'LEVEL_IO_ERROR',
  LSM_NO_SPACE: 'LEVEL_IO_ERROR',
  LSM_DURABILITY_LOST: 'LEVEL_IO_ERROR',
  LSM_COMPACTION: 'LEVEL_IO_ERROR',
  LSM_BUSY: 'LEVEL_IO_ERROR',
  LSM_INCOMPATIBLE_FORMAT: 'LEVEL_NOT_SUPPORTED',
  LSM_CLOSED: 'LEVEL_DATABASE_NOT_OPEN',
  LSM_READ_ONLY: 'LEVEL_READONLY',
  LSM_MERGE: undefined,
  LSM_OPTIONS: undefined,
};

export class LevelError extends Error {
  readonly code: LevelErrorCode;

  constructor(code: LevelErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    // Web APIs recognize an aborted operation by this name.
    this.name = code === 'LEVEL_ABORTED' ? 'AbortError' : 'LevelError';
  }
}

/** Throws an engine error under its abstract-level code, with the original as `cause`. Throws other errors unchanged. */
export function rethrow(error: unknown): never {
  if (!(error instanceof LsmError)) throw error;
  const code = CODES[error.code];
  throw code === undefined ? error : new LevelError(code, error.message, { cause: error });
}
