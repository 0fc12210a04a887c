import { DrError } from '../../core/errors.ts';

/** A place in an object store, such as `s3://bucket/prefix`. Azure calls the bucket a container. */
export interface BucketAddress {
  readonly bucket: string;
  /** Empty, or ends with `/`. */
  readonly prefix: string;
  readonly url: string;
}

/** The bucket names that each service allows. */
const BUCKET_NAMES = {
  s3: /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/,
  gs: /^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$/,
  az: /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/,
} as const;

/**
 * Throws `E_CONFIG`. A URL with more than a bucket and a prefix is rejected and not printed: it may hold a
 * secret.
 */
export function parseBucketAddress(scheme: keyof typeof BUCKET_NAMES, text: string): BucketAddress {
  const [, given, bucket = '', rest = ''] =
    /^(\w+):\/\/([^/]+)(?:\/([A-Za-z0-9._/=+,:-]*))?$/.exec(text) ?? [];
  const path = rest.replace(/\/+$/, '');
  const isValidPath = path === '' || path.split('/').every((part) => !/^\.*$/.test(part));
  if (given?.toLowerCase() !== scheme || !BUCKET_NAMES[scheme].test(bucket) || !isValidPath)
    throw new DrError('E_CONFIG', {
      message:
        'The repository address must have the form ' +
        `${scheme}://${scheme === 'az' ? 'container' : 'bucket'}/prefix, without credentials. ` +
        'The prefix may contain letters, digits and any of `._-=+,:`.',
      hint: 'Set the endpoint, region and path style separately. Credentials come from the environment.',
    });
  return {
    bucket,
    prefix: path === '' ? '' : `${path}/`,
    url: `${scheme}://${bucket}${path === '' ? '' : `/${path}`}`,
  };
}
