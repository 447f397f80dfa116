/** Sizes as people type them, with the units of redis.conf and Kubernetes: `1k` is 1000; `1kb` and `1Ki` are 1024. */
const PATTERN = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(b|i|ib)?|b)?$/;

/** What is allowed besides a plain number, for messages. */
export const SIZE_FORM = 'a size such as 512mb or 1Gi (1m is 1000000 bytes, 1mb is 1048576)';

/** Whole bytes; undefined if the text is not a size. */
export function parseSize(text: string): number | undefined {
  const [, amount, unit, binary] = PATTERN.exec(text.trim().toLowerCase()) ?? [];
  if (amount === undefined) return undefined;
  if (unit === undefined) return amount.includes('.') ? undefined : Number(amount);
  return Math.round(Number(amount) * (binary === undefined ? 1000 : 1024) ** ('kmgt'.indexOf(unit) + 1));
}

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

/** `4.2 MiB`. */
export function formatSize(bytes: number): string {
  let unit = 0;
  let size = bytes;
  for (; size >= 1024 && unit < UNITS.length - 1; unit++) size /= 1024;
  return `${unit === 0 ? size : size.toFixed(1)} ${UNITS[unit]}`;
}
