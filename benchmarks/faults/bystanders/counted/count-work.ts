/** Import this first. It makes the packages count their work: one unit for each call and for each round of a loop. */
import { registerHooks } from 'node:module';
import { parseAst } from 'rolldown/parseAst';

/** The work so far, and the work at which the next stack is sampled. */
export const work: Float64Array = Float64Array.of(0, Infinity);
export const samples: { readonly at: number; readonly stack: string }[] = [];
const SAMPLE_EVERY = 20_000;

function sampleStack(): void {
  work[1] = (work[0] as number) + SAMPLE_EVERY;
  samples.push({ at: work[0] as number, stack: new Error().stack as string });
}

/** The commonest of the sampled stacks between two amounts of work, by their outer frames. */
export function stacksBetween(from: number, to: number): readonly string[] {
  const stacks = samples.flatMap(({ at, stack }) => {
    if (at < from || at > to) return [];
    const frames = stack.matchAll(/packages\/(?:node|replication)\/.*\/([\w-]+)\.ts/g);
    return [...new Set(Array.from(frames, ([, file]) => file))].slice(-8).join(' < ');
  });
  const common = [...Map.groupBy(stacks, (stack) => stack).values()].sort((a, b) => b.length - a.length);
  return common.slice(0, 6).map(({ length, 0: stack }) => `${length * SAMPLE_EVERY} ${stack}`);
}

Error.stackTraceLimit = 60;
Object.assign(globalThis, { countedWork: work, sampleStack });

const COUNTED = /\/packages\/\w+\/src\/(?!testing\/).*\.ts$/;
const HAS_BODY = /^(?:(?:Arrow)?Function(?:Declaration|Expression)|(?:For|ForOf|ForIn|While|DoWhile)Statement)$/;
/** A round of a loop counts like a call, unless this variable gives it another weight. */
const ROUND_WEIGHT = Number(process.env['KVD_ROUND_WEIGHT'] ?? 1);

interface SyntaxNode {
  readonly type?: string;
  readonly start: number;
  readonly end: number;
  readonly body?: SyntaxNode;
}

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    return COUNTED.test(url) ? { ...loaded, source: withCounts(String(loaded.source)) } : loaded;
  },
});

function withCounts(source: string): string {
  const insertions: (readonly [at: number, text: string])[] = [];
  const visit = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return;
    for (const child of Object.values(value)) visit(child);
    const { type = '', body } = value as SyntaxNode;
    if (!body || !HAS_BODY.test(type)) return;
    const count = `(countedWork[0]+=${type.endsWith('Statement') ? ROUND_WEIGHT : 1})>countedWork[1]&&sampleStack()`;
    if (body.type === 'BlockStatement') insertions.push([body.start + 1, `${count};`]);
    else if (type.endsWith('Statement')) insertions.push([body.start, `{${count};`], [body.end, '}']);
    else insertions.push([body.start, `(${count},`], [body.end, ')']);
  };
  visit(parseAst(source, { lang: 'ts' }));
  insertions.sort(([a], [b]) => a - b);
  const pieces = insertions.map(([at, text], i) => source.slice(insertions[i - 1]?.[0], at) + text);
  return pieces.join('') + source.slice(insertions.at(-1)?.[0]);
}
