/** Prints `text` and ends the process if the benchmark was started with --help. */
export function exitOnHelp(text: string): void {
  if (!process.argv.includes('--help')) return;
  console.log(text);
  process.exit(0);
}
