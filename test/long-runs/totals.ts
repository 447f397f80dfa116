/** What the logged long runs add up to, as text: the totals since the last violation of each command, and that violation. */
import type { Piece } from './piece.ts';

/** Of one piece: a single fault is often met hundreds of times. */
const VIOLATIONS_SHOWN = 3;
/** Counts that do not add up: the largest is told. */
const LARGEST = new Set(['kindsOfFaults']);

export function totalsText(pieces: readonly Piece[]): string {
  const commands = [...new Set(pieces.map(({ command }) => command))];
  const engine = realTime(pieces, (command) => command !== 'sim');
  const simulator = realTime(pieces, (command) => command === 'sim');
  return [
    'Explored since the last violation:\n',
    '| program | time | seeds | explored |',
    '|---|---:|---:|---|',
    ...commands.map((command) => totalRow(command, sinceViolation(pieces, command))),
    `\nReal time without a violation: the engine's campaigns ${engine}, the simulator ${simulator}.`,
    ...commands.flatMap((command) => lastViolation(pieces, command)),
  ].join('\n');
}

function sinceViolation(pieces: readonly Piece[], command: string): readonly Piece[] {
  const own = pieces.filter((piece) => piece.command === command);
  return own.slice(own.findLastIndex(({ violations }) => violations.length > 0) + 1);
}

function totalRow(command: string, pieces: readonly Piece[]): string {
  const counts: Record<string, number> = {};
  for (const [name, count] of pieces.flatMap((piece) => Object.entries(piece.counts))) {
    const before = counts[name] ?? 0;
    counts[name] = LARGEST.has(name) ? Math.max(before, count) : before + count;
  }
  const explored = Object.entries(counts).map(([name, count]) => `${count.toLocaleString('en')} ${spaced(name)}`);
  const sum = (of: (piece: Piece) => number): number => pieces.reduce((total, piece) => total + of(piece), 0);
  const seeds = sum(({ firstSeed, lastSeed }) => lastSeed - firstSeed + 1);
  return row([
    `\`${command}\``,
    minutes(sum(({ seconds }) => seconds)),
    seeds.toLocaleString('en'),
    explored.join(', ') || 'nothing yet',
  ]);
}

/** Of the pieces since the last violation that any of these commands met. */
function realTime(pieces: readonly Piece[], isOfThem: (command: string) => boolean): string {
  const own = pieces.filter(({ command }) => isOfThem(command));
  const clean = own.slice(own.findLastIndex(({ violations }) => violations.length > 0) + 1);
  const spans = clean.flatMap(({ ended, seconds }) => {
    const end = ended === undefined ? Number.NaN : Date.parse(ended) / 1000;
    return Number.isNaN(end) ? [] : [{ start: end - seconds, end }];
  });
  let [total, covered] = [0, 0];
  for (const { start, end } of spans.sort((a, b) => a.start - b.start)) {
    total += Math.max(0, end - Math.max(start, covered));
    covered = Math.max(covered, end);
  }
  return minutes(total);
}

function lastViolation(pieces: readonly Piece[], command: string): readonly string[] {
  const piece = pieces.findLast((each) => each.command === command && each.violations.length > 0);
  if (piece === undefined) return [];
  const { commit, firstSeed, lastSeed, violations } = piece;
  const shown = violations.slice(0, VIOLATIONS_SHOWN).map((text) => `  ${text.split('\n', 1)[0]?.slice(0, 160)}`);
  const more = violations.length - shown.length;
  return [
    `\nLast violation of ${command}, in seeds ${firstSeed} to ${lastSeed} at commit ${commit}:`,
    ...shown,
    ...(more > 0 ? [`  and ${more} more`] : []),
  ];
}

function row(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`;
}

function minutes(seconds: number): string {
  return `${(seconds / 60).toFixed(1)} min`;
}

/** `pointsAtRest` → `points at rest`. */
function spaced(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`).replace(/(\D)(\d)/, '$1 $2');
}
