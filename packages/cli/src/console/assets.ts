/** The files of the page, which web/build.ts makes. */
import { readFile } from 'node:fs/promises';
import type { ConsoleRequest, HttpAnswer } from '@kvd/node/internal';
import { HttpError } from './input.ts';

/** The same folder whether this file runs from src or from dist. */
const FOLDER = new URL('../../dist/web/', import.meta.url);
const FILES = new Map([
  ['/', { name: 'index.html', type: 'text/html' }],
  ['/console/app.js', { name: 'app.js', type: 'text/javascript' }],
  ['/console/app.css', { name: 'app.css', type: 'text/css' }],
  ['/console/icon.svg', { name: 'icon.svg', type: 'image/svg+xml' }],
]);

export async function asset({ method, path }: ConsoleRequest): Promise<HttpAnswer> {
  if (method !== 'GET' && method !== 'HEAD') throw new HttpError(405, `${method} is not supported; use GET or HEAD`);
  const file = FILES.get(path);
  if (file === undefined) throw new HttpError(404, 'there is no such page; the console is at /');
  const body = await readFile(new URL(file.name, FOLDER), 'utf8').catch(({ code }: NodeJS.ErrnoException) => {
    throw new HttpError(503, `the console's ${file.name} cannot be read (${code}); in a clone, run "npm run build"`);
  });
  return { status: 200, contentType: `${file.type}; charset=utf-8`, body };
}
