import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { FormatError } from '../../src/errors.ts';
import { ARGUMENT_OVERHEAD_BYTES, ARGUMENTS_MAX, BULK_BYTES_MAX, LINE_BYTES_MAX } from '../../src/resp/limits.ts';
import { RespDecoder } from '../../src/resp/decoder.ts';

/** What comes of these chunks: commands as arrays of text, and the error that ended them. */
function decode(chunks: readonly Uint8Array[]): (string[] | string)[] {
  const decoder = new RespDecoder();
  const events: (string[] | string)[] = [];
  const kept: (readonly Buffer[])[] = [];
  try {
    for (const chunk of chunks) {
      const reused = Buffer.from(chunk);
      decoder.push(reused);
      reused.fill(0xee);
      for (let command = decoder.next(); command !== undefined; command = decoder.next()) kept.push(command);
    }
  } catch (error) {
    if (!(error instanceof FormatError) || error.code !== 'NODE_BAD_RESP') throw error;
    events.push(error.message);
  }
  return [...kept.map((command) => command.map((word) => word.toString('latin1'))), ...events];
}

const all = (text: string): (string[] | string)[] => decode([Buffer.from(text, 'latin1')]);

function encode(command: readonly Uint8Array[]): Buffer {
  const parts: Uint8Array[] = [Buffer.from(`*${command.length}\r\n`)];
  for (const word of command) parts.push(Buffer.from(`$${word.length}\r\n`), word, Buffer.from('\r\n'));
  return Buffer.concat(parts);
}

function cut(bytes: Buffer, places: readonly number[]): Buffer[] {
  const ends = [...places.map((place) => place % (bytes.length + 1)), bytes.length].sort((a, b) => a - b);
  return ends.map((end, i) => bytes.subarray(i === 0 ? 0 : ends[i - 1], end));
}

const commands = fc.array(fc.array(fc.uint8Array({ maxLength: 40 }), { minLength: 1, maxLength: 5 }), { maxLength: 6 });
const places = fc.array(fc.nat(), { maxLength: 20 });

describe('any bytes', () => {
  test('commands come out as they went in, however they are cut', async () => {
    await fc.assert(
      fc.property(commands, places, (sent, at) => {
        const wanted = sent.map((command) => command.map((word) => Buffer.from(word).toString('latin1')));
        expect(decode(cut(Buffer.concat(sent.map(encode)), at))).toEqual(wanted);
      }),
    );
  });

  test('bytes changed at random give the same events however they are cut, and no other error', async () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.constantFrom(...'*$\r\n-+09aE"\'\\ \0\x16'.split(''))), {
      maxLength: 6,
    });
    await fc.assert(
      fc.property(commands, changes, places, (sent, changed, at) => {
        const bytes = Buffer.concat([...sent.map(encode), Buffer.from('SET "a b" \'c\'\r\n')]);
        for (const [place, char] of changed) bytes[place % bytes.length] = char.charCodeAt(0);
        expect(decode(cut(bytes, at))).toEqual(decode([bytes]));
      }),
      { numRuns: 500 },
    );
  });

  test('bytes of any kind give the same events however they are cut, and no other error', async () => {
    const telling = [...'*$\r\n-0123456789 "\'\\x'].map((char) => char.charCodeAt(0));
    const bytes = fc.array(fc.oneof(fc.constantFrom(...telling), fc.integer({ min: 0, max: 255 })), { maxLength: 120 });
    await fc.assert(
      fc.property(bytes, places, (sent, at) => {
        const whole = Buffer.from(sent);
        expect(decode(cut(whole, at))).toEqual(decode([whole]));
      }),
      { numRuns: 1000 },
    );
  });

  test('commands hold no more memory than a few times the bytes that came', async () => {
    // Larger than what Node takes out of its pools.
    const value = Buffer.alloc(100_000, 'v');
    const bytes = Buffer.concat(new Array(20).fill(encode([Buffer.from('SET'), Buffer.from('k'), value])));
    await fc.assert(
      fc.property(fc.integer({ min: 1000, max: 300_000 }), (pieceBytes) => {
        const decoder = new RespDecoder();
        const memories = new Set<ArrayBufferLike>();
        for (let at = 0; at < bytes.length; at += pieceBytes) {
          decoder.push(bytes.subarray(at, at + pieceBytes));
          for (let command = decoder.next(); command !== undefined; command = decoder.next()) {
            for (const word of command) memories.add(word.buffer);
          }
        }
        const held = [...memories].reduce((sum, { byteLength }) => sum + byteLength, 0);
        expect(held).toBeLessThanOrEqual(4 * bytes.length);
      }),
      { numRuns: 30 },
    );
  });

  test('a large value that comes in many pieces is copied a bounded number of times', () => {
    const value = Buffer.alloc(8 * 1024 * 1024, 'v');
    const decoder = new RespDecoder();
    const bytes = encode([Buffer.from('SET'), Buffer.from('k'), value]);
    let command: readonly Buffer[] | undefined;
    const before = process.cpuUsage();
    for (let at = 0; at < bytes.length; at += 512) {
      decoder.push(bytes.subarray(at, at + 512));
      command = decoder.next();
    }
    // Copying all that is held with each piece would take ten times as long.
    expect(process.cpuUsage(before).user).toBeLessThan(5_000_000);
    expect(command?.[2]?.equals(value)).toBe(true);
  });
});

describe('limits', () => {
  test('a declared length of 10 GB allocates nothing and is refused in the words of Redis', () => {
    const before = process.memoryUsage().arrayBuffers;
    expect(all('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$10000000000\r\n')).toEqual(['Protocol error: invalid bulk length']);
    expect(all(`*2\r\n$${BULK_BYTES_MAX}\r\nab`)).toEqual([]);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1024 * 1024);
  });

  test.each([
    [`*1\r\n$${BULK_BYTES_MAX + 1}\r\n`, 'invalid bulk length'],
    ['*1\r\n$-1\r\n', 'invalid bulk length'],
    ['*2\r\n$3\r\nGET\r\n$a\r\n', 'invalid bulk length'],
    ['*1\r\n$01\r\n', 'invalid bulk length'],
    [`*${ARGUMENTS_MAX + 1}\r\n`, 'invalid multibulk length'],
    ['*abc\r\n', 'invalid multibulk length'],
    ['*+1\r\n', 'invalid multibulk length'],
    ['*\r\n', 'invalid multibulk length'],
    ['*1\r\nfoo\r\n', "expected '$', got 'f'"],
    ['"foo\r\n', 'unbalanced quotes in request'],
    ["'a''b'\r\n", 'unbalanced quotes in request'],
    ['PING "a"b\r\n', 'unbalanced quotes in request'],
    ['x'.repeat(65_537), 'too big inline request'],
    [`*${'1'.repeat(65_537)}`, 'too big mbulk count string'],
    [`*1\r\n$${'1'.repeat(65_537)}`, 'too big bulk count string'],
    ['\x16\x03\x01\x02\x00', 'this looks like TLS, and this port speaks plain RESP'],
  ])('%# %.30s is a protocol error', (bytes, message) => {
    expect(all(bytes)).toEqual([`Protocol error: ${message}`]);
  });

  test('what is exactly at a limit is taken', () => {
    const many = new RespDecoder();
    many.push(Buffer.from(`*${ARGUMENTS_MAX}\r\n${'$0\r\n\r\n'.repeat(ARGUMENTS_MAX)}`));
    expect(many.next()?.length).toBe(1_048_576);
    expect(all(`${'x'.repeat(LINE_BYTES_MAX - 1)}\r\n`)).toEqual(
      ['x'.repeat(LINE_BYTES_MAX - 1)].map((word) => [word]),
    );
    const decoder = new RespDecoder();
    const value = Buffer.alloc(BULK_BYTES_MAX, 'v');
    decoder.push(encode([Buffer.from('SET'), Buffer.from('k'), value]));
    expect(decoder.next()?.[2]?.length).toBe(BULK_BYTES_MAX);
  });

  test('what stands before a protocol error is still a command, what follows is not', () => {
    expect(all('PING\r\n*1\r\n$-1\r\nPING\r\n')).toEqual([['PING'], 'Protocol error: invalid bulk length']);
  });

  test('words of a command that is not whole count as waiting, the many short ones too', () => {
    const decoder = new RespDecoder();
    decoder.push(Buffer.from(`*1001\r\n${'$1\r\nk\r\n'.repeat(1000)}$500\r\nab`));
    expect(decoder.next()).toBeUndefined();
    expect(decoder.waitingBytes).toBe(1000 + 1001 * ARGUMENT_OVERHEAD_BYTES + 2);
    decoder.push(Buffer.from(`${'c'.repeat(498)}\r\n`));
    expect(decoder.next()).toHaveLength(1001);
    expect(decoder.waitingBytes).toBe(0);
  });

  test('the overhead of arguments counts towards the limit on memory, and not towards that on bytes', () => {
    const decoder = new RespDecoder();
    decoder.limits = { ...decoder.limits, requestBytesMax: 2, memoryBytesMax: 2 + 2 * ARGUMENT_OVERHEAD_BYTES };
    decoder.push(Buffer.from(`*2\r\n${'$1\r\nk\r\n'.repeat(2)}*3\r\n${'$0\r\n\r\n'.repeat(3)}`));
    expect(decoder.next()).toHaveLength(2);
    expect(() => decoder.next()).toThrow('raise max-memory-bytes');
  });

  test('all arguments of one command together have a limit', () => {
    const half = BULK_BYTES_MAX / 2 + 1024 * 1024;
    const decoder = new RespDecoder();
    decoder.push(Buffer.from(`*3\r\n$${half}\r\n`));
    decoder.push(Buffer.alloc(half + 2));
    expect(decoder.next()).toBeUndefined();
    decoder.push(Buffer.from(`$${half}\r\n`));
    expect(() => decoder.next()).toThrow('Protocol error: the request exceeds');
  });
});

describe('forms of requests', () => {
  test.each([
    ['*0\r\n\r\nPING\r\n', [['PING']]],
    ['*-5\r\nPING\r\n', [['PING']]],
    ['PING\nPING\r\n', [['PING'], ['PING']]],
    ['*1\r\n$4\r\nPINGxxPING\r\n', [['PING'], ['PING']]],
    ['*1\r\n$0\r\n\r\n', [['']]],
    ['ECHO "a\\x01\\n\\x41\\"\\q"\r\n', [['ECHO', 'a\x01\nA"q']]],
    ["ECHO 'it\\'s' b\\n\r\n", [['ECHO', "it's", 'b\\n']]],
    ['  GET \t k  \r\n', [['GET', 'k']]],
    ['GET a"b c"\r\n', [['GET', 'ab c']]],
    ['', []],
  ])('%# %j is read as Redis reads it', (bytes, wanted) => {
    expect(all(bytes)).toEqual(wanted);
  });
});

test('decoders that share memory and names keep their commands apart', () => {
  const decoders = [new RespDecoder(), new RespDecoder()];
  const sent = Array.from({ length: 3000 }, (_, i) => [`N${i}`, `${i}`.repeat(i % 9)]);
  const received = [];
  for (let i = 0; i < sent.length; i += 2) {
    const texts = [sent[i], sent[i + 1]].map(
      (words) => `*2\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`,
    );
    for (const part of [[0, i % 17], [i % 17]])
      for (const [j, decoder] of decoders.entries()) {
        decoder.push(Buffer.from(texts[j].slice(...part)));
        received.push(decoder.next());
      }
  }
  expect(received.filter(Boolean).map((command) => command.map(String))).toEqual(sent);
});

test.each([1_100_000, 1_400_000])('an argument of %i bytes keeps little more than that in memory', (size) => {
  const decoder = new RespDecoder();
  const request = Buffer.from(`*1\r\n$${size}\r\n${'v'.repeat(size)}\r\n`);
  let command: readonly Buffer[] | undefined;
  for (let at = 0; command === undefined; at += 65_536) {
    decoder.push(request.subarray(at, at + 65_536));
    command = decoder.next();
  }
  expect(command[0].length).toBe(size);
  expect(command[0].buffer.byteLength).toBeLessThan(size + 100_000);
});
