/** The standard AWS settings that the AWS CLI knows, but the S3 library does not read by itself. */
import { readFile } from 'node:fs/promises';
import { getProfileName, parseKnownFiles } from '@smithy/core/config';
import { CliError } from '../../../errors.ts';

/** The library would keep the AWS files for the life of the process, and so miss renewed credentials. */
export const FRESH_FILES = { ignoreCache: true } as const;

export interface S3Settings {
  /** `auto`, `path` or `virtual`. */
  readonly style: string;
  readonly authorities: Buffer | undefined;
}

/** Throws CliError. */
export async function s3Settings(): Promise<S3Settings> {
  const { env } = process;
  const profile = (await parseKnownFiles(FRESH_FILES))[getProfileName({})] ?? {};
  const style = (env['AWS_S3_ADDRESSING_STYLE'] || profile['s3.addressing_style'] || 'auto').trim().toLowerCase();
  if (!['auto', 'path', 'virtual'].includes(style))
    throw new CliError(
      'CLI_BAD_CONFIG',
      `AWS_S3_ADDRESSING_STYLE or the profile's addressing_style is '${style}': it must be auto, path or virtual`,
    );
  const bundle = env['AWS_CA_BUNDLE'] || profile['ca_bundle'];
  return { style, authorities: bundle === undefined ? undefined : await readAuthorities(bundle) };
}

async function readAuthorities(path: string): Promise<Buffer> {
  const refuse = (problem: string): never => {
    throw new CliError(
      'CLI_BAD_CONFIG',
      `AWS_CA_BUNDLE or the profile's ca_bundle names ${path}, which ${problem}; name a PEM file with the authorities to trust`,
    );
  };
  const bytes = await readFile(path).catch(({ code }: NodeJS.ErrnoException) => refuse(`cannot be read (${code})`));
  return bytes.includes('CERTIFICATE-----') ? bytes : refuse('has no certificate');
}
