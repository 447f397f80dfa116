/**
 * The keys of a rename that is copied in steps (docs/internals/formats.md "Staged keys"). Its intent and its progress
 * are named like staged keys, so eviction and the tools pass over them.
 */
import { Buffer } from 'node:buffer';
import { sha256 } from '../../../runtime/node-mac.ts';
import { isStagedKey, stagedKeyOf } from '../../../key-formats/staged-keys.ts';

/** The intents of a database are neighbours in the slot of its loading markers. */
export const INTENT_PREFIX: Buffer = Buffer.from('kvd:renaming:{kvd}');
const LENGTH_BYTES = 4;

export class StagedRename {
  readonly staged: Buffer;
  readonly target: Buffer;
  /** The key that says how far the copy has got. It is in the target's slot. */
  readonly progress: Buffer;
  /** The key by which other nodes find the rename. Its value is `encode()`. */
  readonly intent: Buffer;

  constructor({ staged, target }: Readonly<Record<'staged' | 'target', Buffer>>) {
    this.staged = staged;
    this.target = target;
    const digest = Buffer.from(sha256().update(this.encode()).digest('hex'), 'hex');
    let words = 0;
    const nextWord = (): number => digest.readUInt32BE(4 * words++);
    this.progress = stagedKeyOf(target, nextWord);
    this.intent = stagedKeyOf(INTENT_PREFIX, nextWord);
  }

  /** Undefined unless the key and its value are an intent. */
  static decode(key: Uint8Array, value: Buffer): StagedRename | undefined {
    if (value.length < LENGTH_BYTES) return undefined;
    const end = LENGTH_BYTES + value.readUInt32BE();
    const rename = new StagedRename({ staged: value.subarray(LENGTH_BYTES, end), target: value.subarray(end) });
    return isStagedKey(rename.staged) && rename.intent.equals(key) ? rename : undefined;
  }

  /** The keys of each step, in the order of its arguments. */
  get keys(): readonly Buffer[] {
    return [this.target, this.staged, this.progress];
  }

  encode(): Buffer {
    const bytes = Buffer.concat([Buffer.alloc(LENGTH_BYTES), this.staged, this.target]);
    bytes.writeUInt32BE(this.staged.length);
    return bytes;
  }
}
