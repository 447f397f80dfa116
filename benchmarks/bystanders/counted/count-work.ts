/** Import this first. It makes the packages count their work: one unit for each call and for each round of a loop. */
import { registerHooks } from 'node:module';
import { parseAst } from 'rolldown/parseAst';

/** The work so far, and the work at which the next stack is sampled. */
export const work: Float64Array = Float64Array.of(0, Infinity);
/** The stacks within the running event. Whoever ends the event takes them. */
export const stacks: string[] = [];
export const SAMPLE_EVERY = 150_000;

function sampleStack(): void {
  work[1] = (work[0] as number) + SAMPLE_EVERY;
  const frames = new Error().stack?.matchAll(/at (?:\S+\.)?(\S+) .*?packages.*\/([\w-]+)\.ts/g) ?? [];
  stacks.push(Array.from(frames, ([, name, file]) => `${file}:${name}`).join(' < '));
}

Error.stackTraceLimit = 30;
Object.assign(globalThis, { countedWork: work, sampleStack });

const COUNTED = /\/packages\/\w+\/src\/(?!testing\/).*\.ts$/;
const HAS_BODY = /^(?:(?:Arrow)?Function(?:Declaration|Expression)|(?:For|ForOf|ForIn|While|DoWhile)Statement)$/;
const COUNT = 'countedWork[0]++>countedWork[1]&&sampleStack()';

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
    if (body.type === 'BlockStatement') insertions.push([body.start + 1, `${COUNT};`]);
    else if (type.endsWith('Statement')) insertions.push([body.start, `{${COUNT};`], [body.end, '}']);
    else insertions.push([body.start, `(${COUNT},`], [body.end, ')']);
  };
  visit(parseAst(source, { lang: 'ts' }));
  insertions.sort(([a], [b]) => a - b);
  const pieces = insertions.map(([at, text], i) => source.slice(insertions[i - 1]?.[0], at) + text);
  return pieces.join('') + source.slice(insertions.at(-1)?.[0]);
}
