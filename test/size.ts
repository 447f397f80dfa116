/** The amount of work for a test: `npm run test:full` sets TEST_SIZE=full, and every other run takes the short form. */
export function sized<T>({ full, short }: { readonly full: T; readonly short: T }): T {
  return process.env['TEST_SIZE'] === 'full' ? full : short;
}
