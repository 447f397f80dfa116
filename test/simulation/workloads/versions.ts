/** KVD.PUT KVD.GET KVD.DEL: values with what their writer has seen, and blind ones that leave siblings. */
import { isOk, oneCommand, type Reply, type Step, type WorkloadKind } from './kind.ts';

/** KVD.GET answers with [context, values]. */
function contextOf(reply: Reply): string {
  const [context] = reply as unknown as [Uint8Array | string];
  return typeof context === 'string' ? context : Buffer.from(context).toString('latin1');
}

/** Reads, then writes under the context that came. `pauseMs` lies between them. */
function readThen(step: Step, key: string, pauseMs: number, write: (context: string) => readonly string[]): void {
  step.call(['KVD.GET', key], (reply) => {
    if (!isOk(reply)) return step.end(reply);
    const words = write(contextOf(reply));
    if (pauseMs === 0) step.call(words, (answer) => step.end(answer));
    else step.wait(pauseMs, () => step.call(words, (answer) => step.end(answer)));
  });
}

/** Reads, and puts `value` in place of what was read. */
export function replaceRead(step: Step, { key, value, pauseMs }: Readonly<Record<string, unknown>>): void {
  readThen(step, String(key), Number(pauseMs), (context) => [
    'KVD.PUT',
    String(key),
    String(value),
    'CONTEXT',
    context,
  ]);
}

export const VERSION_KINDS: readonly WorkloadKind[] = [
  oneCommand('sibling', 8, ({ names }) => ['KVD.PUT', names.shared(), names.value()]),
  oneCommand('sibling-one', 9, ({ names }) => ['KVD.WITH', 'W', '1', 'KVD.PUT', names.shared(), names.value()]),
  oneCommand('kvd-get', 3, ({ names }) => ['KVD.GET', names.shared()]),
  oneCommand('kvd-del-blind', 1, ({ names }) => ['KVD.DEL', names.shared()]),
  {
    name: 'read-modify-write',
    weight: 6,
    draw: ({ names, random }) => ({
      key: names.shared(),
      value: names.value(),
      pauseMs: random.chance(0.3) ? Math.ceil(random.exponential(200)) : 0,
    }),
    run: replaceRead,
  },
  {
    name: 'read-delete',
    weight: 1,
    draw: ({ names }) => ({ key: names.shared() }),
    run: (step, { key }) => readThen(step, String(key), 0, (context) => ['KVD.DEL', String(key), 'CONTEXT', context]),
  },
  {
    // Each write carries what the one before was answered with, while others write beside it.
    name: 'put-chain',
    weight: 2,
    draw: ({ names, random }) => ({
      key: names.shared(),
      values: [names.value(), names.value(), names.value(), names.value()].join(' '),
      pauseMs: random.chance(0.5) ? Math.ceil(random.exponential(200)) : 1,
    }),
    run: (step, { key, values, pauseMs }) =>
      putChain(step, { key: String(key), pauseMs: Number(pauseMs) }, String(values).split(' '), []),
  },
];

function putChain(
  step: Step,
  where: { readonly key: string; readonly pauseMs: number },
  [value, ...rest]: readonly string[],
  seen: readonly string[],
): void {
  step.call(['KVD.PUT', where.key, String(value), ...seen], (reply) => {
    if (!isOk(reply) || rest.length === 0) return step.end(reply);
    const context = typeof reply === 'string' ? reply : Buffer.from(reply as Uint8Array).toString('latin1');
    step.wait(where.pauseMs, () => putChain(step, where, rest, ['CONTEXT', context]));
  });
}
