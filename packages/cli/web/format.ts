/** Numbers and colours as the pages show them. A value that is not known is a dash. */
const COLOURS = ['#4c7fe6', '#1fa58a', '#dd8e1d', '#a56be0', '#dc5f8e', '#3aa6c9', '#86a32c', '#a9795b'];
const GOLDEN_ANGLE = 137.5;

export function colour(index: number): string {
  return COLOURS[index] ?? `hsl(${index * GOLDEN_ANGLE} 50% 52%)`;
}

export function count(value: number | undefined): string {
  return value?.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 }) ?? '–';
}

export function size(bytes: number | undefined): string {
  if (bytes === undefined) return '–';
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${count(bytes / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export function keySize(key: { readonly type: string; readonly size: number }): string {
  return hasOneValue(key.type) ? size(key.size) : `${count(key.size)} ${key.size === 1 ? 'item' : 'items'}`;
}

export function duration(ms: number): string {
  const [unit, unitMs] = Object.entries({ d: 86_400_000, h: 3_600_000, min: 60_000 }).find(
    ([, each]) => ms >= 1.5 * each,
  ) ?? ['s', 1000];
  return `${count(Math.max(0, ms) / unitMs)} ${unit}`;
}

export function milliseconds(ms: number | undefined): string {
  return ms === undefined ? '–' : `${Number(ms.toFixed(2))} ms`;
}

export function dateTime(ms: number): string {
  return new Date(ms).toLocaleString();
}

/** Whether a key of this type is a string or a JSON document. */
export function hasOneValue(type: string | undefined): boolean {
  return type === 'string' || type === 'ReJSON-RL';
}
