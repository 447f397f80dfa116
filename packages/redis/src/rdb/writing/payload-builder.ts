/**
 * Builds a DUMP payload element by element. It uses the plain layout of each type, without compression, and the lowest
 * version that has the layout, because a server refuses any payload with a version above its own.
 */
import { Buffer } from 'node:buffer';
import { Crc64 } from '../crc64.ts';
import { PLAIN_LAYOUTS, type PlainLayout } from './plain-layouts.ts';
import { RdbBuilder } from './rdb-builder.ts';
import { CHECKSUM_BYTES, type RdbElement, TYPE, type ValueType } from '../rdb-format.ts';
import { StreamBuilder } from './stream-builder.ts';
import { itemOfElement } from '../stream-elements.ts';

/** Redis 5.0, 7.0, 7.4 and 8.8. */
const VERSION = { plain: 9, stream: 10, fieldExpiry: 12, shortBackLengths: 14 } as const;
const SUMMED_AT_ONCE_BYTES = 4096;

export class PayloadBuilder {
  readonly #form: PlainLayout | StreamBuilder;
  readonly #body = new RdbBuilder();
  #count = 0;

  constructor(type: ValueType, { hasFieldExpiry }: { readonly hasFieldExpiry: boolean }) {
    this.#form = type === 'stream' ? new StreamBuilder() : PLAIN_LAYOUTS[hasFieldExpiry ? 'expiringHash' : type];
  }

  /** About the size of the payload so far. */
  get sizeBytes(): number {
    return (this.#form instanceof StreamBuilder ? this.#form : this.#body).sizeBytes;
  }

  add(element: RdbElement): void {
    this.#count++;
    if (this.#form instanceof StreamBuilder) this.#form.add(itemOfElement(element));
    else this.#form.add(this.#body, element);
  }

  /** Yields while it computes the checksum, so that the caller can attend to other work. */
  *finish(): Generator<undefined, Buffer> {
    const payload = Buffer.concat([...this.#parts(), Buffer.alloc(CHECKSUM_BYTES)]);
    const summed = payload.subarray(0, -CHECKSUM_BYTES);
    const crc = new Crc64();
    for (let at = 0; at < summed.length; at += SUMMED_AT_ONCE_BYTES) {
      crc.update(summed.subarray(at, at + SUMMED_AT_ONCE_BYTES));
      yield;
    }
    payload.set(crc.digest(), summed.length);
    return payload;
  }

  #parts(): readonly Buffer[] {
    const [form, head] = [this.#form, new RdbBuilder()];
    if (form instanceof StreamBuilder) {
      const version = form.hasAmbiguousSize ? VERSION.shortBackLengths : VERSION.stream;
      return [head.byte(TYPE.stream2).length(form.nodeCount).view, form.take(), Buffer.of(version, 0)];
    }
    head.byte(form.code);
    form.begin?.(head, this.#count);
    return [
      head.view,
      this.#body.view,
      Buffer.of(form.code === TYPE.hashWithExpiry ? VERSION.fieldExpiry : VERSION.plain, 0),
    ];
  }
}

export function buildDumpPayload(type: ValueType, elements: readonly RdbElement[]): Buffer {
  const hasFieldExpiry = elements.some(({ expiresAtMs }) => expiresAtMs !== undefined);
  const builder = new PayloadBuilder(type, { hasFieldExpiry });
  for (const element of elements) builder.add(element);
  const steps = builder.finish();
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}
