/** Codes are API and have a heading each in docs/manual/reference/errors.md; messages are not API. */
export type EmbeddedErrorCode =
  | 'EMBEDDED_BAD_OPTION' // an option or an argument is unknown or out of its range
  | 'EMBEDDED_BUNDLED' // a bundler has separated the package from the files that its thread runs
  | 'EMBEDDED_PORT_IN_USE' // the given port cannot be listened on
  | 'EMBEDDED_DIRECTORY_IN_USE' // another process or instance has the directory open
  | 'EMBEDDED_BAD_DIRECTORY' // the directory cannot be opened with these options
  | 'EMBEDDED_DISK_FULL' // the nodes cannot start without free space
  | 'EMBEDDED_UNAVAILABLE' // the nodes cannot do it now
  | 'EMBEDDED_CLOSED' // used after close
  | 'EMBEDDED_FAILED'; // the thread or a disk has failed, and the instance has ended

export class EmbeddedError extends Error {
  override readonly name = 'EmbeddedError';
  readonly code: EmbeddedErrorCode;

  constructor(code: EmbeddedErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
