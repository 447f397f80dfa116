/**
 * Limits how fast one host can guess passwords: BURST wrong guesses, then one for each REFILL_MS. While a host is over
 * the limit its passwords are not checked at all, or the guessing could go on.
 *
 * Repeating a recent wrong guess is free. So an application with an outdated password does not lock out its neighbours.
 */
export const BURST = 30;
export const REFILL_MS = 1000;
const HOSTS_MAX = 4096;
const GUESSES_REMEMBERED = 8;

interface Host {
  /** When all of the host's failures will have been forgiven. */
  forgivenMs: number;
  readonly guesses: string[];
}

export class LoginLimit {
  /** The host that failed longest ago comes first. */
  readonly #hosts = new Map<string, Host>();

  isBlocked(host: string, nowMs: number): boolean {
    return (this.#hosts.get(host)?.forgivenMs ?? nowMs) - nowMs > (BURST - 1) * REFILL_MS;
  }

  /** `guess` identifies the name and the password, without revealing them. */
  failed(host: string, guess: string, nowMs: number): void {
    const known = this.#hosts.get(host) ?? { forgivenMs: nowMs, guesses: [] };
    if (known.guesses.includes(guess)) return;
    if (known.guesses.push(guess) > GUESSES_REMEMBERED) known.guesses.shift();
    known.forgivenMs = Math.max(known.forgivenMs, nowMs) + REFILL_MS;
    this.#hosts.delete(host);
    this.#hosts.set(host, known);
    if (this.#hosts.size > HOSTS_MAX) this.#hosts.delete(this.#hosts.keys().next().value as string);
  }
}
