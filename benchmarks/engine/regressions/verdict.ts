/** Judges one row from its ratios, this checkout ÷ the baseline, of which each round gives one. */

export const LOSS_MAX = 0.1;
/** Fewer ratios say too little about their spread. */
export const ROUNDS_MIN = 5;

export interface Verdict {
  /** The geometric mean. */
  readonly ratio: number;
  /** Two standard errors below and above it. */
  readonly low: number;
  readonly high: number;
  readonly result: 'holds' | 'loses' | 'unclear';
}

export function verdictOf(ratios: readonly number[], isMoreBetter: boolean): Verdict {
  const logs = ratios.map(Math.log);
  const mean = logs.reduce((sum, log) => sum + log, 0) / logs.length;
  const variance = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0) / Math.max(1, logs.length - 1);
  const margin = 2 * Math.sqrt(variance / logs.length);
  const interval = { ratio: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin) };
  const { low, high } = interval;
  const [leastLoss, mostLoss] = isMoreBetter ? [1 - high, 1 - low] : [low - 1, high - 1];
  if (ratios.length < ROUNDS_MIN) return { ...interval, result: 'unclear' };
  if (mostLoss <= LOSS_MAX) return { ...interval, result: 'holds' };
  return { ...interval, result: leastLoss > LOSS_MAX ? 'loses' : 'unclear' };
}
