const BAR_WIDTH = 20;

/** Reports the start of a step: as a bar on a terminal, and as a line elsewhere. */
export function showStep(doing: string, done: number, steps: number): void {
  const bar = '█'.repeat(Math.round((BAR_WIDTH * done) / steps)).padEnd(BAR_WIDTH, '░');
  const text = `${done + 1}/${steps}: ${doing}`;
  const line = `${bar} ${text}`.slice(0, (process.stderr.columns || 80) - 1);
  process.stderr.write(process.stderr.isTTY ? `\r\x1b[K${line}` : `${text}\n`);
}

export function clearStep(): void {
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
}
