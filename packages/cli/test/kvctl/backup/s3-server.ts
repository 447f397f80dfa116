/** As much of S3 as backups use, in memory and on loopback. Lists have two entries a page. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { onTestFinished, vi } from 'vitest';

const PAGE = 2;
const xml = (fields) =>
  Object.entries(fields)
    .map(([name, value]) => `<${name}>${value}</${name}>`)
    .join('');
export const errorXml = (Code) => xml({ Error: xml({ Code, Message: 'as the test wishes' }) });

/** Until the test ends, this process and its children use only this server, and none of the machine's AWS settings. */
export function useS3At(port: number): void {
  for (const name of Object.keys(process.env)) if (/^AWS_|_proxy$/i.test(name)) vi.stubEnv(name, undefined);
  const settings = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: 'test',
    AWS_SECRET_ACCESS_KEY: 'test-secret',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  };
  for (const [name, value] of Object.entries(settings)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
}

export class S3Server {
  readonly objects = new Map<string, { bytes: Buffer; timeMs: number; StorageClass?: string }>();
  /** The parts, by key. */
  readonly uploads = new Map<string, Buffer[]>();
  nowMs = 1e12;
  downloadedBytes = 0;
  readonly #hooks = [];

  static async start(): Promise<S3Server> {
    const s3 = new S3Server();
    const server = createServer(async (request, response) => {
      const body = await buffer(request).catch(() => undefined);
      if (body === undefined) return;
      const apply = () => s3.#apply(request, body);
      const i = s3.#hooks.findIndex(({ pattern }) => pattern.test(`${request.method} ${request.url}`));
      const [status, reply] = (await (i < 0 ? apply() : s3.#hooks.splice(i, 1)[0].answer(apply, response))) ?? [];
      if (status !== undefined) response.writeHead(status, { ETag: '"tag"' }).end(reply);
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    onTestFinished(() => server.close().closeAllConnections());
    useS3At(server.address().port);
    return s3;
  }

  /** Handles the next request that matches. `answer(apply, response)` returns status and body, or ends the response. */
  next(pattern: RegExp, answer): void {
    this.#hooks.push({ pattern, answer });
  }

  /** Holds back the next request that matches. Resolves when it has arrived, to the function that lets it through. */
  pause(pattern: RegExp): Promise<() => void> {
    return new Promise((arrived) => this.next(pattern, (apply) => new Promise(arrived).then(apply)));
  }

  keys(prefix = ''): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  #apply({ method, url, headers }, body) {
    const { pathname, searchParams: query } = new URL(url, 'http://127.0.0.1');
    if (!pathname.startsWith('/bucket/')) return [404, errorXml('NoSuchBucket')];
    const key = decodeURIComponent(pathname.slice('/bucket/'.length));
    if (key === '') return [200, this.#list(query)];
    if (query.has('uploads') || query.has('uploadId')) return this.#upload(method, key, query, body);
    if (headers['if-none-match'] && this.objects.has(key)) return [412, errorXml('PreconditionFailed')];
    if (method === 'PUT') this.objects.set(key, { bytes: body, timeMs: this.nowMs });
    if (method === 'DELETE') this.objects.delete(key);
    if (method === 'PUT' || method === 'DELETE') return [200];
    const [first, last] = headers.range?.match(/\d+/g).map(Number) ?? [0, Infinity];
    const bytes = this.objects.get(key)?.bytes.subarray(first, last + 1);
    this.downloadedBytes += bytes?.length ?? 0;
    return bytes ? [headers.range ? 206 : 200, bytes] : [404, errorXml('NoSuchKey')];
  }

  #list(query) {
    const after = query.get('continuation-token') ?? query.get('key-marker') ?? '';
    const all = query.has('uploads') ? [...this.uploads.keys()].sort() : this.keys();
    const keys = all.filter((key) => key.startsWith(query.get('prefix')) && key > after);
    const entries = keys.slice(0, PAGE).map((Key) => {
      if (query.has('uploads')) return xml({ Upload: xml({ Key, UploadId: 'id' }) });
      const { bytes, timeMs, StorageClass = 'STANDARD' } = this.objects.get(Key);
      return xml({
        Contents: xml({ Key, StorageClass, Size: bytes.length, LastModified: new Date(timeMs).toISOString() }),
      });
    });
    const next = keys.length > PAGE && { NextContinuationToken: keys[PAGE - 1], NextKeyMarker: keys[PAGE - 1] };
    return xml({ Result: xml({ IsTruncated: keys.length > PAGE, ...next }) + entries.join('') });
  }

  #upload(method, key, query, body) {
    if (query.has('uploads')) this.uploads.set(key, []);
    const parts = this.uploads.get(key);
    if (parts === undefined) return [404, errorXml('NoSuchUpload')];
    if (query.has('uploads')) return [200, xml({ Result: xml({ UploadId: 'id' }) })];
    if (method === 'PUT') parts[query.get('partNumber') - 1] = body;
    else this.uploads.delete(key);
    if (method !== 'POST') return [200];
    if (parts.slice(0, -1).some(({ length }) => length < 5 * 2 ** 20)) return [400, errorXml('EntityTooSmall')];
    this.objects.set(key, { bytes: Buffer.concat(parts), timeMs: this.nowMs });
    return [200, xml({ Result: xml({ ETag: 'tag' }) })];
  }
}
