/** How a campaign is told: a bar while it runs on a terminal, a table of what it explored, and each violation with its command. */
import type { Campaign, Counts } from './campaign.ts';

const BAR_WIDTH = 24;
const SHOWN_MAX = 20;

export interface Facts {
  readonly campaign: string;
  readonly firstSeed: number;
  readonly lastSeed: number;
  readonly deep: boolean;
  readonly workers: number;
  readonly realMs: number;
  readonly node: string;
}

export class Progress {
  readonly #out: NodeJS.WriteStream;

  constructor(out: NodeJS.WriteStream) {
    this.#out = out;
  }

  show(part: number, text: string): void {
    if (!this.#out.isTTY) return;
    const done = Math.max(0, Math.min(BAR_WIDTH, Math.floor(part * BAR_WIDTH)));
    const line = `${'█'.repeat(done)}${'░'.repeat(BAR_WIDTH - done)} ${text}`;
    this.#out.write(`\r\x1b[K${line.slice(0, (this.#out.columns ?? 120) - 1)}`);
  }

  clear(): void {
    if (this.#out.isTTY) this.#out.write('\r\x1b[K');
  }
}

/** One line: what was violated, and the command that shows it again. */
export function violationText(campaign: Campaign, violation: string, seed: number, deep: boolean): string {
  const [first = '', ...more] = violation.split('\n');
  const again = `npm run campaign -- ${campaign.name} --seed ${seed}${deep ? ' --long' : ''}`;
  return [`VIOLATED ${first}`, ...more.map((line) => `  ${line.trim()}`), `  again: ${again}`].join('\n');
}

export function tableText(campaign: Campaign, counts: Counts, facts: Facts): string {
  const seconds = (facts.realMs / 1000).toFixed(1);
  const lines = [
    `${campaign.name}: ${campaign.title}`,
    `seeds ${facts.firstSeed} to ${facts.lastSeed}, ${facts.workers} processes, ${seconds} s`,
  ];
  for (const [name, value] of Object.entries(counts)) {
    if (typeof value === 'number') lines.push(row(spaced(name), value, campaign.targets[name]));
    else {
      lines.push(`  ${spaced(name)}`);
      const sorted = Object.entries(value).sort(([, a], [, b]) => b - a);
      for (const [key, count] of sorted.slice(0, SHOWN_MAX)) lines.push(row(`  ${key}`, count, undefined));
    }
  }
  return lines.join('\n');
}

/** What was to be explored and was not. */
export function shortfalls(campaign: Campaign, counts: Counts): string[] {
  return Object.entries(campaign.targets).flatMap(([name, target]) => {
    const found = Number(counts[name] ?? 0);
    return found < target ? [`${spaced(name)}: ${found} explored, ${target} wanted`] : [];
  });
}

function row(name: string, value: number, target: number | undefined): string {
  const wanted = target === undefined ? '' : `   (at least ${target.toLocaleString('en')})`;
  return `  ${name.padEnd(34)}${value.toLocaleString('en').padStart(12)}${wanted}`;
}

/** `byFault` → `by fault`; names with a space already are as they are. */
function spaced(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`).replace(/(\D)(\d)/, '$1 $2');
}
