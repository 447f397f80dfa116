/** Stores backups in an S3 bucket, under a key prefix. */
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { type CompletedPart, S3, type S3ClientConfig } from '@aws-sdk/client-s3';
import { type Bucket, BucketGuard } from './bucket-guard.ts';
import {
  type ByteRange,
  type Chunks,
  inPieces,
  type ObjectStorage,
  type StoredObject,
  type WriteGuard,
} from './object-storage.ts';
import { s3Agents } from './s3-agent.ts';
import type { S3Location } from './s3-location.ts';
import { S3Retries, statusOf } from './s3-retries.ts';
import { FRESH_FILES, s3Settings } from './s3-settings.ts';

/** The part size of a multipart upload. S3 requires at least 5 MiB for each part but the last. */
const PART_BYTES = 8 * 2 ** 20;
const PARTS_MAX = 10_000;
const REMOVALS_AT_ONCE = 16;
const IDLE_TIMEOUT_MS = 30_000;
const ARCHIVE_CLASSES: readonly unknown[] = ['GLACIER', 'DEEP_ARCHIVE'];

export class S3Storage implements ObjectStorage, Bucket {
  #client: S3;
  readonly #location: S3Location;
  readonly #retries: S3Retries;

  private constructor(settings: S3ClientConfig, location: S3Location) {
    this.#client = new S3(settings);
    this.#location = location;
    // Expired credentials are renewed by replacing the client, because a new client looks its credentials up afresh.
    this.#retries = new S3Retries(() => {
      this.#client = new S3(settings);
    });
  }

  /** Creates the storage for an S3 location. Throws CliError. */
  static async open(location: S3Location): Promise<S3Storage> {
    return new S3Storage(await clientConfig(), location);
  }

  async exists(): Promise<boolean> {
    return (await this.list('runs')).length > 0 || (await this.list('files')).length > 0;
  }

  async list(folder: string): Promise<readonly StoredObject[]> {
    const { Bucket, Key: Prefix } = this.#at(`${folder}/`);
    const objects: StoredObject[] = [];
    let token: string | undefined;
    do {
      token = await this.#retries.run(`list ${folder}/`, async () => {
        const page = await this.#client.listObjectsV2({ Bucket, Prefix, Delimiter: '/', ContinuationToken: token });
        // Require the paging fields. If a truncated list were taken as complete, a prune would remove needed files.
        const next = required(page.IsTruncated) ? required(page.NextContinuationToken) : undefined;
        for (const { Key = Prefix, Size: sizeBytes = 0, LastModified, StorageClass } of page.Contents ?? [])
          if (Key !== Prefix)
            objects.push({
              name: Key.slice(Prefix.length),
              sizeBytes,
              modifiedMs: Number(LastModified),
              isArchived: ARCHIVE_CLASSES.includes(StorageClass),
            });
        return next;
      });
    } while (token !== undefined);
    return objects;
  }

  read(path: string, range?: ByteRange): Promise<Buffer | undefined> {
    const Range = range && `bytes=${range.offset}-${range.offset + range.length - 1}`;
    return this.#retries.run(`read ${path}`, async () => {
      try {
        const { Body, ContentRange = '' } = await this.#client.getObject({ ...this.#at(path), Range });
        const bytes = Buffer.concat(await (Body as Readable).toArray());
        // Check the body's length against Content-Range. A body without Content-Length ends without an error when its
        // connection closes, and the truncated file would look corrupt.
        const [first = 0, last = -1] = ContentRange.match(/\d+/g)?.map(Number) ?? [];
        if (bytes.length <= last - first) throw new Error('the download was aborted');
        return bytes;
      } catch (error) {
        if ((error as Error).name === 'NoSuchKey') return undefined;
        if (statusOf(error) === 416) return Buffer.alloc(0);
        throw error;
      }
    });
  }

  async write(path: string, chunks: Chunks, sizeBytes: number): Promise<void> {
    if (sizeBytes > PART_BYTES) return this.#writeParts(path, chunks, sizeBytes);
    const body = bodyOf(Buffer.concat(await Readable.from(chunks).toArray()));
    await this.#retries.run(`write ${path}`, async () =>
      required((await this.#client.putObject({ ...this.#at(path), ...body })).ETag),
    );
  }

  async create(path: string, bytes: Buffer): Promise<boolean> {
    const request = { ...this.#at(path), ...bodyOf(bytes) };
    await this.#retries.run(`write ${path}`, async () => {
      try {
        required((await this.#client.putObject({ ...request, IfNoneMatch: '*' })).ETag);
      } catch (error) {
        // A server that does not support conditional writes replies 501, so write without the condition.
        if (statusOf(error) === 501) await this.#client.putObject(request);
        else if (statusOf(error) !== 412) throw error;
      }
    });
    // Compare the stored bytes to see whether this call created the object. An object that already existed may come
    // from an earlier attempt whose reply was lost.
    return (await this.read(path))?.equals(bytes) ?? true;
  }

  async remove(folder: string, names: readonly string[]): Promise<void> {
    const remove = async (name: string): Promise<void> => {
      const path = `${folder}/${name}`;
      await this.#retries.run(
        `remove ${path}`,
        () => this.#client.deleteObject(this.#at(path)).catch(unlessMissing),
        'removal',
      );
    };
    await Readable.from(names).forEach(remove, { concurrency: REMOVALS_AT_ONCE });
  }

  guard(): Promise<WriteGuard> {
    return BucketGuard.begin(this);
  }

  async uploads(folder: string): ReturnType<Bucket['uploads']> {
    const { Bucket, Key: Prefix } = this.#at(`${folder}/`);
    const uploads = [];
    for (let markers = {}; ;) {
      const page = await this.#retries.run('list uploads', () =>
        this.#client.listMultipartUploads({ Bucket, Prefix, ...markers }),
      );
      for (const { Key = '', UploadId } of page.Uploads ?? []) {
        const name = Key.slice(Prefix.length);
        uploads.push({ name, abort: () => this.#abort(`${folder}/${name}`, UploadId) });
      }
      if (!page.IsTruncated || !(page.NextKeyMarker || page.NextUploadIdMarker)) return uploads;
      markers = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    }
  }

  [Symbol.dispose](): void {
    this.#client.destroy();
  }

  async #writeParts(path: string, chunks: Chunks, sizeBytes: number): Promise<void> {
    const object = this.#at(path);
    const run = (request: () => Promise<string | undefined>): Promise<string> =>
      this.#retries.run(`write ${path}`, async () => required(await request()));
    const upload = {
      ...object,
      UploadId: await run(async () => (await this.#client.createMultipartUpload(object)).UploadId),
    };
    try {
      const Parts: CompletedPart[] = [];
      for await (const part of inPieces(chunks, Math.max(PART_BYTES, Math.ceil(sizeBytes / PARTS_MAX)))) {
        const request = { ...upload, ...bodyOf(part), PartNumber: Parts.length + 1 };
        Parts.push({
          PartNumber: request.PartNumber,
          ETag: await run(async () => (await this.#client.uploadPart(request)).ETag),
        });
      }
      await run(async () => {
        const reply = await this.#client
          .completeMultipartUpload({ ...upload, MultipartUpload: { Parts } })
          .catch(unlessMissing);
        // If the upload no longer exists, an earlier attempt may have completed it and lost the reply. Check whether
        // the object exists.
        return (reply ?? (await this.#client.headObject(object))).ETag;
      });
    } catch (error) {
      // If the abort fails too, a later run aborts the upload.
      await this.#abort(path, upload.UploadId).catch(() => {});
      throw error;
    }
  }

  async #abort(path: string, UploadId: string | undefined): Promise<void> {
    await this.#retries.run(
      `abort the upload of ${path}`,
      () => this.#client.abortMultipartUpload({ ...this.#at(path), UploadId }).catch(unlessMissing),
      'removal',
    );
  }

  #at(path: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#location.bucket, Key: this.#location.prefix + path };
  }
}

/**
 * Returns the configuration for S3 clients. The AWS SDK finds the server, the region and the credentials. Clients that
 * are created from the same configuration object share their connections.
 */
async function clientConfig(): Promise<S3ClientConfig> {
  const { style, authorities } = await s3Settings();
  const { config } = new S3({});
  const endpoint = await config.serviceConfiguredEndpoint?.();
  return {
    ...FRESH_FILES,
    region: await config.region().catch(() => process.env['AWS_DEFAULT_REGION'] || 'us-east-1'),
    followRegionRedirects: true,
    // Servers other than AWS rarely have a host name for each bucket.
    forcePathStyle: style === 'auto' ? endpoint !== undefined : style === 'path',
    // Not all servers know the newer checksums. Uploads have Content-MD5, and backups have checksums of their own.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    maxAttempts: 1,
    requestHandler: {
      connectionTimeout: IDLE_TIMEOUT_MS,
      socketTimeout: IDLE_TIMEOUT_MS,
      ...s3Agents(authorities),
    },
  };
}

function bodyOf(bytes: Buffer): { readonly Body: Buffer; readonly ContentMD5: string } {
  return { Body: bytes, ContentMD5: hash('md5', bytes, 'base64') };
}

/**
 * Returns a field of an S3 reply, and throws if the field is missing or empty. A reply with status 200 may hold an
 * error instead of a result. The AWS SDK misses that error if, for example, a newline follows it.
 */
function required<Value>(field: Value | undefined): Value {
  if (field === undefined || field === '') throw new Error('the reply has status 200, but no result');
  return field;
}

function unlessMissing(error: unknown): undefined {
  if (statusOf(error) !== 404) throw error;
}
