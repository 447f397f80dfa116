/**
 * The marked tables of docs/manual/reference/limits.md and docs/internals/memory.md follow from the memory plan.
 * `npm test -- test/limits-page.test.ts --update` writes them.
 */
import { readFileSync } from 'node:fs';
import { REQUEST_BYTES_MAX } from '@kvd/redis';
import { expect, test } from 'vitest';
import { memoryPlan, WAITING_HINTS_BYTES } from '../packages/node/src/resources/memory-plan.ts';
import { DEFAULTS } from '../packages/node/src/settings/config.ts';
import { consistentShares } from '../packages/node/src/settings/memory-shares.ts';

const MIB = 2 ** 20;
const PLANS = [512, 1024, 4096].map((mib) => ({
  ...memoryPlan({ ...DEFAULTS, maxMemoryBytes: mib * MIB }),
  consistent: consistentShares(mib * MIB, 1),
}));
const grouped = (number) => `${Math.floor(number)}`.replace(/(?<=\d)(?=(\d{3})+$)/g, number < 1e4 ? '' : ' ');
const count = (of) => PLANS.map((plan) => grouped(of(plan))).join(' | ');
const size = (of) => PLANS.map((plan) => `${grouped(of(plan) / MIB)} MiB`).join(' | ');
const memtables = ({ memtableSizeBytes, sealedMemtablesMax }) => memtableSizeBytes * (1 + sealedMemtablesMax);

const HEADER = `| what | 512 MiB | 1 GiB | 4 GiB | error |
|---|---:|---:|---:|---|`;

const TABLES = {
  'every database': `${HEADER}
| the arguments of a command, counting 100 bytes more for each | ${size((p) => Math.min(p.oneRequestBytes, REQUEST_BYTES_MAX + 100 * 2 ** 20))} | \`Protocol error: the request exceeds\` |
`,
  'always-writable': `${HEADER}
| the keys and elements that are written atomically, as by \`MULTI\`, \`RENAME\`, \`COPY\` or \`…STORE\` | ${count((p) => p.changesMax)} | \`can write at most … records\` |
| the memory for the reads, writes, messages and replies of a transaction | ${size((p) => p.coordinatedBytes)} | \`can use at most … MB here\` |
| a collection for \`RENAME\`, \`COPY\`, \`DUMP\` or an atomic \`RESTORE\` | ${size((p) => p.changesMax * 1024)} | \`take keys of at most\` |
| the values that a transaction writes\\* | ${size((p) => Math.min(p.assuredWrittenBytes, p.coordinatedBytes))} | \`can write at most … MB\` |
| the names of a transaction's watched keys\\* | ${size((p) => Math.min(p.assuredWrittenBytes / 2, REQUEST_BYTES_MAX))} | \`the watched keys exceed\` |
`,
  consistent: `${HEADER}
| the changes, replies and messages of a transaction or script, together | ${size((p) => p.consistent.transactionBytes)} | \`can use at most … MB here\` |
| of these, the replies and messages of a write, which are stored with it\\* | ${size((p) => p.assuredReceiptBytes)} | \`the replies and messages\` |
| the number of arguments of a command | ${count((p) => Math.min(p.leaderArguments, 2 ** 20))} | \`can have at most … arguments here\` |
`,
  shards: `${HEADER}
| what a transaction or script reads | ${size((p) => p.acrossShardsBytes)} | \`across shards can read at most\` |
| what it changes | ${size((p) => p.acrossShardsBytes)} | \`across shards can change at most\` |
`,
  memory: `| part | 512 MiB | 1 GiB | 4 GiB | when it is used up |
|---|---:|---:|---:|---|
| heap | ${size((p) => p.heapBytes)} | More garbage collection. The process exits at twice the share, or with TLS 384 MiB above that. |
| heap of the compaction thread | ${size((p) => p.threadHeapBytes)} | More garbage collection. At twice the share, the job is retried. |
| memtables | ${size((p) => memtables(p.engine))} | Writes wait for a flush. |
| block cache of all databases, and row cache | ${size((p) => (p.engine.blockCacheSizeBytes * 4) / 3)} | It [grows](#caches), or the least recently used are evicted. |
| open tables of all databases | ${size((p) => p.engine.openTablesSizeBytes)} | It [grows](#caches), or the least recently used are closed. |
| memtables of all consistent databases | ${size((p) => memtables(p.consistent.engine))} | Writes wait for a flush. |
| their decoded records | ${size((p) => p.consistent.cacheBytes)} | The least recently used are evicted. |
| their uncommitted changes | ${size((p) => p.consistent.pendingBytes)} | Transactions wait for a commit. |
| requests of all databases: arguments, changes, messages and replies | ${size((p) => p.accountBytes)} | Large requests [take turns](#taking-turns). |
| of these, unread replies | ${size((p) => p.replyBytes)} | The heaviest clients are paused. At twice the share, commands on keys wait, and long replies to others become \`TRYAGAIN\`. |
| of these, unanswered requests and watched keys | ${size((p) => p.requestBytes)} | The heaviest clients are paused. Pipelines that are read ahead may use 64 MiB more. At about four times the share, the largest gets \`TRYAGAIN\` and is closed. |
| running writes of 32 KiB or more | ${size((p) => p.largeRequestBytes)} | Further large writes queue. |
| values being read | ${size((p) => p.readBytes / 4)} | Further reads wait. |
| answered writes that await a slow owner | ${size((p) => 2 * p.awaitingBytes)} | Hints replace them. |
| hints that wait for the engine | ${size(() => WAITING_HINTS_BYTES)} | The newest are dropped, and repair delivers their writes. |
| messages queued for one peer | ${size((p) => p.peerQueueBytes)} | Further ones are dropped, and the request uses another node or a hint. |
| summaries of collections, and the elements of small ones | ${size((p) => p.summariesBytes + p.elementsBytes)} | The least recently used are evicted. |
| TLS clients: 36 KiB each, and a buffer for their largest reply | ${size((p) => p.tlsClients.shareBytes)} | Buffers stop growing, so long replies leave in [slower steps](#clients). |
| tracked keys | ${size((p) => p.trackingBytes)} | The oldest are invalidated. |
| subscriptions | ${size((p) => p.subscriptionBytes)} | Further ones are refused. |
| uses of keys, while a database has a size limit | ${size((p) => p.keyUsesBytes)} | Old uses are forgotten. |
| candidates for eviction | ${size((p) => p.evictionCandidatesBytes)} | Only a sample is kept. |
`,
};

test.each([
  { path: '../docs/manual/reference/limits.md', tables: ['every database', 'always-writable', 'consistent', 'shards'] },
  { path: '../docs/internals/memory.md', tables: ['memory'] },
])('$path has the figures of the memory plan', async ({ path, tables }) => {
  const names: string[] = [];
  const page = readFileSync(new URL(path, import.meta.url), 'utf8').replace(
    /(<!-- generated: (.+) -->\n\n)(?:\|.*\n)*/g,
    (_, marker, name) => {
      names.push(name);
      return marker + TABLES[name];
    },
  );
  expect(names).toEqual(tables);
  await expect(page).toMatchFileSnapshot(path);
});
