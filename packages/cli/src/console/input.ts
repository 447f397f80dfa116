/** The JSON body of an API request. Every reader throws HttpError for a field of the wrong type. */
import type { ConsoleRequest } from '@kvd/node/internal';
import { bytesOf } from '../byte-text.ts';

const BODY_BYTES_MAX = 512 * 1024;

export class HttpError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

export class Input {
  readonly #fields: ReadonlyMap<string, unknown>;

  private constructor(fields: object) {
    this.#fields = new Map(Object.entries(fields));
  }

  /** A browser sends JSON to another origin only after a preflight request, and that is refused here. */
  static async read({ method, headers, text }: ConsoleRequest): Promise<Input> {
    if (method !== 'POST') throw new HttpError(405, `${method} is not supported; use POST`);
    if (headers['content-type'] !== 'application/json') throw new HttpError(415, 'send the body as application/json');
    if (!(Number(headers['content-length']) <= BODY_BYTES_MAX))
      throw new HttpError(
        413,
        `the request must declare a length of at most ${BODY_BYTES_MAX} bytes; write larger values with a client`,
      );
    const fields: unknown = await text()
      .then(JSON.parse)
      .catch(() => null);
    if (typeof fields !== 'object' || fields === null) throw new HttpError(400, 'the body must be a JSON object');
    return new Input(fields);
  }

  text(name: string, fallback?: string): string {
    const value = this.#fields.get(name) ?? fallback;
    if (typeof value !== 'string') throw new HttpError(400, `${name} must be a string`);
    return value;
  }

  texts(name: string, countMax: number): readonly string[] {
    const value = this.#fields.get(name);
    if (!Array.isArray(value) || value.length > countMax || !value.every((each) => typeof each === 'string'))
      throw new HttpError(400, `${name} must be a list of at most ${countMax} strings`);
    return value;
  }

  bytes(name: string): Buffer {
    return bytesOf(this.text(name));
  }

  /** An absent field is 0. */
  integer(name: string): number {
    const value = this.#fields.get(name) ?? 0;
    if (typeof value === 'object' || !/^\d{1,15}$/.test(String(value)))
      throw new HttpError(400, `${name} must be a whole number`);
    return Number(value);
  }

  credentials(): Credentials {
    return { user: this.text('user', '') || 'default', password: this.text('password') };
  }
}
