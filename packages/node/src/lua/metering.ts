/**
 * Rewrites a WebAssembly module so that every iteration of every loop takes one step from a counter, and traps when
 * none is left.
 *
 * Lua's own count hook is not enough to end a script. It does not run inside a library function, where one pattern
 * match can take hours, or inside the error handler of an `xpcall`. A trap ends all of them, and `pcall` cannot catch it.
 */
import { Buffer } from 'node:buffer';

/** The counter is an i32 at this address. The C compiler leaves the first KiB of memory unused. */
export const STEPS_ADDRESS = 16;

const HEADER_BYTES = 8;
const CODE_SECTION = 10;
const LOOP = 0x03;
const BRANCH_TABLE = 0x0e;
const CALL_INDIRECT = 0x11;
const F32_CONST = 0x43;
const F64_CONST = 0x44;

const ZERO = [0x41, 0];
const LOAD_STEPS = [...ZERO, 0x28, 2, STEPS_ADDRESS];
const TAKE_STEP = Buffer.from([
  // steps = steps - 1
  ...[...ZERO, ...LOAD_STEPS, 0x41, 1, 0x6b, 0x36, 2, STEPS_ADDRESS],
  // if (steps < 0) unreachable
  ...[...LOAD_STEPS, ...ZERO, 0x48, 0x04, 0x40, 0x00, 0x0b],
]);

class Reader {
  readonly bytes: Buffer;
  at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  get isOver(): boolean {
    return this.at >= this.bytes.length;
  }

  byte(): number {
    return this.bytes[this.at++] as number;
  }

  /** LEB128. A signed one is passed over correctly, but its value is wrong. */
  varint(): number {
    let value = 0;
    for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
      byte = this.byte();
      value += (byte & 0x7f) * factor;
    }
    return value;
  }

  sized(): Buffer {
    const length = this.varint();
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }
}

export function withMetering(module: Buffer): Buffer {
  const reader = new Reader(module.subarray(HEADER_BYTES));
  const pieces = [module.subarray(0, HEADER_BYTES)];
  while (!reader.isOver) {
    const id = reader.byte();
    const section = reader.sized();
    pieces.push(Buffer.of(id), sized(id === CODE_SECTION ? meteredCode(section) : section));
  }
  return Buffer.concat(pieces);
}

function meteredCode(section: Buffer): Buffer {
  const reader = new Reader(section);
  const count = reader.varint();
  return Buffer.concat([varint(count), ...Array.from({ length: count }, () => sized(meteredFunction(reader.sized())))]);
}

function meteredFunction(body: Buffer): Buffer {
  const reader = new Reader(body);
  // Each group of locals has a count and a type.
  for (let left = 2 * reader.varint(); left > 0; left--) reader.varint();
  const pieces: Buffer[] = [];
  let copied = 0;
  while (!reader.isOver) {
    const opcode = reader.byte();
    if (opcode === F32_CONST || opcode === F64_CONST) reader.at += opcode === F32_CONST ? 4 : 8;
    else
      for (let left = opcode === BRANCH_TABLE ? reader.varint() + 1 : operandsOf(opcode); left > 0; left--)
        reader.varint();
    if (opcode !== LOOP) continue;
    pieces.push(body.subarray(copied, reader.at), TAKE_STEP);
    copied = reader.at;
  }
  return Buffer.concat([...pieces, body.subarray(copied)]);
}

/** The number of LEB128 operands of an instruction of WebAssembly 1.0, or of its sign extensions. */
function operandsOf(opcode: number): number {
  const within = (from: number, to: number): boolean => opcode >= from && opcode <= to;
  if (opcode > 0xc4) throw new Error(`the Lua interpreter has an unknown instruction: 0x${opcode.toString(16)}`);
  // Loads and stores have an alignment and an offset.
  if (opcode === CALL_INDIRECT || within(0x28, 0x3e)) return 2;
  // Blocks, branches, calls, variables, the size of the memory, and integer constants.
  return Number(
    within(0x02, 0x04) || within(0x0c, 0x0d) || opcode === 0x10 || within(0x20, 0x24) || within(0x3f, 0x42),
  );
}

function sized(bytes: Buffer): Buffer {
  return Buffer.concat([varint(bytes.length), bytes]);
}

function varint(value: number): Buffer {
  return value < 0x80 ? Buffer.of(value) : Buffer.concat([Buffer.of((value & 0x7f) | 0x80), varint(value >>> 7)]);
}
