/** A cluster in this process that can be lost and set up again at the same addresses, and a kvctl that can be interrupted. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import type { Channel } from '../../../packages/cli/src/kvctl/transfer/channel.ts';
import { freeBasePort } from '../support/free-ports.ts';
import { connectTo, range } from '../support/migration.ts';
import { fromSources, Program, run } from '../support/program.ts';
import { startSingleNode } from '../support/single-node.ts';

export const LAYOUTS = ['spread', 'single-slot', 'consistent', 'consistent shards 4'];

export interface Interruption {
  /** How much kvctl may send first. */
  readonly afterBytes: number;
  /** Runs while kvctl is paused. */
  readonly meanwhile?: () => Promise<unknown>;
  readonly end: 'kill' | 'resume' | 'disconnect';
}

export class Site {
  port = 0;
  /** One for each of LAYOUTS. */
  channels: Channel[] = [];
  #nodes: { stop(): Promise<void> }[] = [];

  static async start(nodes: number): Promise<Site> {
    const site = new Site();
    site.port = await freeBasePort(nodes);
    onTestFinished(() => site.#stop());
    await site.setUpAgain(nodes);
    return site;
  }

  async setUpAgain(n = this.#nodes.length): Promise<void> {
    await this.#stop();
    const quorum = (n + 1) / 2;
    const settings = {
      initialMembers: range(n)
        .map((i) => `n${i}=127.0.0.1:${this.port + i}`)
        .join(),
      consistency: { n, r: quorum, w: quorum, timeoutMs: 30_000 },
      keepFlushedMs: 3_600_000,
      slowMemberMs: 1000,
    };
    this.#nodes = await Promise.all(
      range(n).map((i) => startSingleNode({ ...settings, id: `n${i}`, port: this.port + i })),
    );
    this.channels = await Promise.all(LAYOUTS.map(() => connectTo(this.port)));
    for (const [database, channel] of this.channels.entries()) {
      await channel.send(['SELECT', `${database}`]);
      await expect
        .poll(() => channel.send(['KVD.DATABASE', 'SET', `${database}`, ...LAYOUTS[database].split(' ')]))
        .toBe('OK');
      await expect.poll(() => channel.send(['DBSIZE'])).toBe(0);
    }
  }

  /** The code is null if kvctl was killed. */
  async kvctl(words: readonly string[], interruption?: Interruption): Promise<{ code: number | null; output: string }> {
    const line = (port: number): string[] => [...fromSources.kvctl, '-p', `${port}`, '--timeout', '2m', ...words];
    if (interruption === undefined) return run(line(this.port));
    const reached = Promise.withResolvers<() => void>();
    let sentBytes = 0;
    await using proxy = createServer((client) => {
      const server = connect(this.port, '127.0.0.1');
      for (const [from, to] of [
        [client, server],
        [server, client],
      ])
        from
          .on('error', () => {})
          .on('close', () => to.destroy())
          .pipe(to);
      client.on('data', ({ length }) => {
        sentBytes += length;
        if (sentBytes >= interruption.afterBytes) reached.resolve(() => client.destroy());
      });
    }).listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    const { child, ended, lines } = new Program(line(proxy.address().port));
    const disconnect = await Promise.race([reached.promise, ended.then(() => undefined)]);
    if (disconnect !== undefined) {
      child.kill('SIGSTOP');
      try {
        await interruption.meanwhile?.();
      } finally {
        if (interruption.end === 'disconnect') disconnect();
        child.kill(interruption.end === 'kill' ? 'SIGKILL' : 'SIGCONT');
      }
    }
    return { code: (await ended).code, output: lines.join('\n') };
  }

  async #stop(): Promise<void> {
    for (const channel of this.channels) channel.close();
    await Promise.all(this.#nodes.splice(0).map((node) => node.stop()));
  }
}
