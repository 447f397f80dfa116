/** The credentials behind each token. They stay in this process's memory, and the node checks them for each request. */
import { randomBytes } from 'node:crypto';
import { type Credentials, HttpError } from './input.ts';

export const LOGIN_MS = 12 * 3_600_000;
/** The limit is for each user, so that one user cannot log out the others. */
export const LOGINS_PER_USER_MAX = 32;

export class Logins {
  readonly #byToken = new Map<string, { readonly credentials: Credentials; readonly endsMs: number }>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  add(credentials: Credentials): string {
    for (const [token, { endsMs }] of this.#byToken) if (endsMs <= this.#nowMs()) this.remove(token);
    const own = [...this.#byToken].filter(([, login]) => login.credentials.user === credentials.user);
    if (own.length >= LOGINS_PER_USER_MAX) this.remove(own[0]?.[0]);
    const token = randomBytes(32).toString('base64url');
    this.#byToken.set(token, { credentials, endsMs: this.#nowMs() + LOGIN_MS });
    return token;
  }

  /** Undefined without a token. Throws HttpError if the token is unknown or has expired. */
  find(token: string | undefined): Credentials | undefined {
    if (token === undefined) return undefined;
    const login = this.#byToken.get(token);
    if (login === undefined || login.endsMs <= this.#nowMs())
      throw new HttpError(401, 'the login has ended; log in again');
    return login.credentials;
  }

  remove(token = ''): boolean {
    return this.#byToken.delete(token);
  }
}
