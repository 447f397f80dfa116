/** The credentials behind each token. They stay in this process's memory, and the node checks them for each request. */
import { randomBytes } from 'node:crypto';
import { type Credentials, HttpError } from './input.ts';

export const LOGIN_MS = 12 * 3_600_000;
/** The limit is for each user, so that one user cannot log out the others. */
export const LOGINS_PER_USER_MAX = 32;

interface Login {
  readonly credentials: Credentials;
  readonly startMs: number;
  /** The time of the user's last input. */
  activeMs: number;
}

export class Logins {
  readonly #byToken = new Map<string, Login>();
  readonly #nowMs: () => number;
  readonly #idleMsMax: number;

  constructor(nowMs: () => number, idleMsMax: number) {
    this.#nowMs = nowMs;
    this.#idleMsMax = idleMsMax;
  }

  add(credentials: Credentials): string {
    for (const [token, login] of this.#byToken) if (this.#hasEnded(login)) this.remove(token);
    const own = [...this.#byToken].filter(([, login]) => login.credentials.user === credentials.user);
    if (own.length >= LOGINS_PER_USER_MAX) this.remove(own[0]?.[0]);
    const token = randomBytes(32).toString('base64url');
    this.#byToken.set(token, { credentials, startMs: this.#nowMs(), activeMs: this.#nowMs() });
    return token;
  }

  /**
   * Undefined without a token. Throws HttpError if the token is unknown or has expired. The page polls by itself, so each
   * request says for how long the user has been idle.
   */
  find(token: string | undefined, idleMs = 0): Credentials | undefined {
    if (token === undefined) return undefined;
    const login = this.#byToken.get(token);
    if (login === undefined || this.#hasEnded(login)) {
      this.remove(token);
      throw new HttpError(401, 'the login has ended; log in again');
    }
    login.activeMs = Math.max(login.activeMs, this.#nowMs() - idleMs);
    return login.credentials;
  }

  #hasEnded({ startMs, activeMs }: Login): boolean {
    return this.#nowMs() >= Math.min(startMs + LOGIN_MS, activeMs + this.#idleMsMax);
  }

  remove(token = ''): boolean {
    return this.#byToken.delete(token);
  }
}
