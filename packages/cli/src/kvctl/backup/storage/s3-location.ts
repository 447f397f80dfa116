/** `s3://bucket/prefix`. As in the AWS CLI, the prefix is taken as it is written, without percent-decoding. */
import { CliError } from '../../../errors.ts';

export interface S3Location {
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
}

/** Undefined unless the location begins with `s3:`. Throws CliError, which does not repeat it: it may hold a secret. */
export function parseS3Location(location: string): S3Location | undefined {
  if (!/^\s*s3:/i.test(location)) return undefined;
  const [, bucket, path = ''] = /^s3:\/\/(\w[\w.-]*)(\/[^?\p{Cc}]*)?$/iu.exec(location.trim()) ?? [];
  const folders = path.split('/').filter((folder) => folder !== '');
  if (bucket !== undefined && !folders.some((folder) => /^\.\.?$/.test(folder)))
    return { bucket, prefix: folders.map((folder) => `${folder}/`).join('') };
  throw new CliError(
    'CLI_BAD_USAGE',
    "'s3:…' is a URL, but not of the form s3://BUCKET/PREFIX. AWS_ENDPOINT_URL names the server, and AWS_PROFILE or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY give the credentials",
  );
}
