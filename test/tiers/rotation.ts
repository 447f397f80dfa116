/** Chooses the share of the long work for one commit. Pure, so that a commit always gets the same order. */

const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/**
 * The position at which turn `turn` starts among `count` items. Steps of the golden ratio spread the starts evenly,
 * also when only some commits are tested.
 */
export function startOf(turn: number, count: number): number {
  return Math.floor(((turn * GOLDEN_RATIO) % 1) * count);
}

/** First the items whose target changed, then the others. Both groups rotate. */
export function inOrder<T>(items: readonly T[], isChanged: (item: T) => boolean, turn: number): T[] {
  const rotated = (some: readonly T[]): T[] => {
    const start = startOf(turn, some.length);
    return [...some.slice(start), ...some.slice(0, start)];
  };
  return [...rotated(items.filter(isChanged)), ...rotated(items.filter((item) => !isChanged(item)))];
}
