/** The systems and rows of `--everyday`: one node of each kind beside Kvrocks, on the requests of ../work/everyday.ts. */
import { Client, encodePipeline, type Pipeline } from '../../faults/bystanders/client.ts';
import { dialPort } from '../../faults/bystanders/real/real-site.ts';
import { table } from '../../shared/report.ts';
import { kvd, type System } from '../../shared/systems.ts';
import { EVERYDAY, type EverydayRequest } from '../work/everyday.ts';
import type { Results } from './report.ts';
import { type Row, type Running, SYSTEMS } from './rows.ts';

const KINDS: Readonly<Record<string, System>> = {
  'always writable': SYSTEMS.single,
  consistent: { ...kvd(1, ['--consistent-databases', '0']), name: 'kvd, 1, consistent' },
};
export const EVERYDAY_SYSTEMS: readonly System[] = [...Object.values(KINDS), SYSTEMS.kvrocks];
/** These rows use a tenth of the keys, each of which stands for more elements. */
const FEWER_KEYS = /^(LRANGE|LPUSH|ZINCRBY|top|XADD)/;

const sites = new Map<Running, { readonly clients: readonly Client[]; readonly loaded: Set<unknown> }>();

export const EVERYDAY_ROWS: readonly Row[] = rowsOf(EVERYDAY);

export function rowsOf(requests: Readonly<Record<string, EverydayRequest>>): readonly Row[] {
  return Object.entries(requests).map(([name, request]) => ({
    name,
    warmUpShare: 1 / 4 / request.send(() => 0).length,
    runsOn: () => true,
    async measure(on, load) {
      const keys = FEWER_KEYS.test(name) ? Math.ceil(load.keys / 10) : load.keys;
      const connect = (): Client[] => Array.from({ length: load.clients }, () => new Client(dialPort(on.port)));
      const site = sites.get(on) ?? { clients: connect(), loaded: new Set() };
      const { load: fill, send, reply } = request;
      if (fill !== undefined && !site.loaded.has(fill))
        await sendAll(
          site.clients,
          Array.from({ length: keys }, (_, i) => encodePipeline(fill(i))),
        );
      sites.set(on, site);
      site.loaded.add(fill);
      const draw = (): number => Math.floor(Math.random() * keys);
      const pipelines = Array.from({ length: load.requests }, () => encodePipeline(send(draw)));
      const startedMs = performance.now();
      await sendAll(site.clients, pipelines);
      const perSecond = (1000 * load.requests) / (performance.now() - startedMs);
      const sample = await (site.clients[0] as Client).send(send(draw));
      if (!reply.test(sample)) throw new Error(`${on.system.name} has answered ${name} with ${JSON.stringify(sample)}`);
      return { perSecond, p50Ms: Number.NaN, p99Ms: Number.NaN };
    },
  }));
}

async function sendAll(clients: readonly Client[], pipelines: readonly Pipeline[]): Promise<void> {
  const left = pipelines.values();
  await Promise.all(
    clients.map(async (client) => {
      for (const pipeline of left) await client.sendEncoded(pipeline);
    }),
  );
}

/** The geometric mean and the worst of each kind's rates, divided by those of Kvrocks. */
export function everydaySummary({ throughput }: Results): string {
  const of = ({ name }: System): Results['throughput'] => throughput.filter(({ system }) => system === name);
  const peer = of(SYSTEMS.kvrocks);
  const rows = Object.entries(KINDS).map(([kind, system]) => {
    const ratios = of(system).map(({ perSecond }, row) => perSecond / (peer[row]?.perSecond ?? Number.NaN));
    const mean = Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length);
    const worst = Math.min(...ratios);
    return [kind, `${mean.toFixed(2)}×`, `${worst.toFixed(2)}× (${peer[ratios.indexOf(worst)]?.workload})`];
  });
  return table(['one node ÷ Kvrocks', 'mean', 'worst request'], rows);
}
