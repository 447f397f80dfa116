/** What one connection leaves waiting, over a socket that takes what the test says. */
import { describe, expect, it } from 'vitest';
import { ConnectionOutput } from '../../src/clients/connection-output.ts';
import { MemoryAccount } from '../../src/resources/memory-account.ts';
import { WRITE_BYTES } from '../../src/settings/client-limits.ts';
import { ByteGauge } from '../../src/sessions/byte-gauge.ts';
import type { Socket } from '../../src/runtime/runtime.ts';

const PAUSE_BYTES = 64_000_000;
const BYTES_MAX = 128_000_000;
const newGauge = () => new ByteGauge({ pauseBytes: PAUSE_BYTES, bytesMax: BYTES_MAX });

class Taking {
  bufferedBytes = 0;
  writes: number[] = [];
  takes = true;

  write(bytes: Uint8Array): boolean {
    this.writes.push(bytes.length);
    if (!this.takes) this.bufferedBytes += bytes.length;
    return this.takes;
  }
}

function output(): { gauge: ByteGauge; socket: Taking; out: ConnectionOutput } {
  const gauge = newGauge();
  const socket = new Taking();
  return {
    gauge,
    socket,
    out: new ConnectionOutput(socket as unknown as Socket, gauge, new MemoryAccount(PAUSE_BYTES, { defer() {} })),
  };
}

describe('the output of a connection', () => {
  it('is counted from the answer until the socket has taken it', () => {
    const { gauge, socket, out } = output();
    socket.takes = false;
    out.addAnswered(WRITE_BYTES + 100);
    expect(gauge.bytes).toBe(WRITE_BYTES + 100);
    out.addAnswered(-(WRITE_BYTES + 100));
    out.send(Buffer.alloc(WRITE_BYTES + 100));
    expect([gauge.bytes, out.bytes, socket.writes]).toEqual([WRITE_BYTES + 100, WRITE_BYTES + 100, [WRITE_BYTES]]);
    socket.bufferedBytes = 0;
    socket.takes = true;
    out.drained();
    expect([gauge.bytes, out.bytes, socket.writes]).toEqual([0, 0, [WRITE_BYTES, 100]]);
  });

  it('may be reused only if the socket holds none of it', () => {
    const { socket, out } = output();
    expect(out.send(Buffer.alloc(100))).toBe(true);
    socket.bufferedBytes = 1;
    expect(out.send(Buffer.alloc(100))).toBe(false);
  });

  it('counts for nothing once the client has gone', () => {
    const { gauge, socket, out } = output();
    socket.takes = false;
    out.addAnswered(5000);
    out.send(Buffer.alloc(2 * WRITE_BYTES));
    out.close();
    expect(gauge.bytes).toBe(0);
    expect(gauge.isTooLarge(1)).toBe(false);
  });

  it('is stalled when it is much and the client has taken nothing for the whole time', () => {
    const { socket, out } = output();
    socket.takes = false;
    out.send(Buffer.alloc(2 * WRITE_BYTES));
    const looks = (times: number[]): boolean[] => times.map((at) => out.isStalled(at, WRITE_BYTES, 100));
    expect(looks([0, 50, 99])).toEqual([false, false, false]);
    out.drained();
    expect(looks([100, 150, 200])).toEqual([false, false, true]);
    socket.bufferedBytes = 0;
    expect(looks([250, 400])).toEqual([false, false]);
  });
});

describe('the gauge of all', () => {
  it('finds the largest shares too large, and only while there is too much of all', () => {
    const gauge = newGauge();
    for (let i = 0; i < 10; i++) gauge.change(0, PAUSE_BYTES / 10);
    expect(gauge.isTooLarge(PAUSE_BYTES)).toBe(false);
    gauge.change(0, 100);
    expect(gauge.isTooLarge(PAUSE_BYTES / 10)).toBe(true);
    expect([gauge.isTooLarge(100), gauge.isTooLarge(0)]).toEqual([false, false]);
    gauge.change(100, 0);
    expect(gauge.isTooLarge(PAUSE_BYTES / 10)).toBe(false);
  });

  it('is full above its bound', () => {
    const gauge = newGauge();
    gauge.change(0, BYTES_MAX);
    expect(gauge.isFull).toBe(false);
    gauge.change(BYTES_MAX, BYTES_MAX + 1);
    expect(gauge.isFull).toBe(true);
  });
});
