/** HMAC-SHA-256 of the system's crypto library: it computes and touches nothing, so that the simulator uses it too. */
import { createHmac } from 'node:crypto';

/** The MAC of `bytes` under `key`, 32 bytes long. A key of any length is fine. */
export function nodeMac(key: Uint8Array, bytes: Uint8Array): Buffer {
  return createHmac('sha256', key).update(bytes).digest();
}
