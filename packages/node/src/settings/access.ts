/**
 * Who may talk to this node as a client: the password of the user `default`, and protected mode where there is none.
 * A password set while the node runs holds until it ends, for connections made from then on.
 *
 * Passwords are compared as MACs under a key of this process, so the length and the time are the same for any input.
 */
import { Buffer } from 'node:buffer';
import type { NodeConfig } from './config.ts';
import { isSameSecret } from '../runtime/constant-time.ts';
import { isLoopbackPeer } from '../runtime/address.ts';
import type { Runtime } from '../runtime/runtime.ts';

const KEY_BYTES = 32;

export class Access {
  readonly #runtime: Pick<Runtime, 'mac' | 'secrets'>;
  readonly #unsafeNoAuth: boolean;
  #key: Buffer | undefined;
  #password = '';
  #expected: Buffer | undefined;

  constructor(
    options: Pick<Required<NodeConfig>, 'requirepass' | 'unsafeNoAuth'>,
    runtime: Pick<Runtime, 'mac' | 'secrets'>,
  ) {
    this.#runtime = runtime;
    this.#unsafeNoAuth = options.unsafeNoAuth;
    this.setPassword(options.requirepass);
  }

  /**
   * '' if no password is required. As in Redis, CONFIG GET shows it to the user `default`; nothing else may show it.
   */
  get password(): string {
    return this.#password;
  }

  get needsPassword(): boolean {
    return this.#expected !== undefined;
  }

  setPassword(password: string): void {
    this.#password = password;
    this.#expected = password === '' ? undefined : this.#macOf(Buffer.from(password, 'utf8'));
  }

  /** If no password is set, any password is accepted, as Redis does for AUTH with a user. */
  isRight(given: Uint8Array): boolean {
    return this.#expected === undefined || isSameSecret(this.#macOf(given), this.#expected);
  }

  /** Protected mode: without a password clients of other machines are turned away. `address` is `host:port`. */
  isDenied(address: string): boolean {
    return !this.needsPassword && !this.#unsafeNoAuth && !isLoopbackPeer(address);
  }

  #macOf(bytes: Uint8Array): Buffer {
    if (this.#key === undefined) {
      this.#key = Buffer.alloc(KEY_BYTES);
      this.#runtime.secrets.fill(this.#key);
    }
    return this.#runtime.mac(this.#key, bytes);
  }
}
