import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import { path, url } from './values.ts';

const recipient = z
  .string()
  .max(4_096)
  .regex(/^age1[a-z0-9]+$/, 'an age recipient: age1…');

const publicKey = z.string().regex(/^ed25519:[A-Za-z0-9_-]{43}$/, 'ed25519: and 43 characters');

export const repositorySchema = z.strictObject({
  url: url.describe(
    '`s3://bucket/prefix`, `gs://bucket/prefix`, `az://container/prefix` or `file:///directory`. ' +
      'It must not contain credentials; see `docs/reference/object-stores.md`.',
  ),
  mode: z
    .enum(['required', 'best-effort', 'off'])
    .exactOptional()
    .describe('Whether a reconfiguration waits for its chain snapshot. Default: `best-effort`.'),
  compression: z
    .boolean()
    .exactOptional()
    .describe('Whether to compress the entries of a native log. Default: true.'),
  endpoint: url
    .exactOptional()
    .describe(
      'The address of an S3-compatible store or of an Azure storage account; not needed for AWS or Google.',
    ),
  region: z.string().min(1).exactOptional().describe('The region of the bucket.'),
  pathStyle: z
    .boolean()
    .exactOptional()
    .describe(
      'Whether to put the bucket in the path instead of the host name. ' +
        'Default: true if `endpoint` is set, or if `AWS_ENDPOINT_URL` names a self-hosted store.',
    ),
  caFile: path
    .exactOptional()
    .describe('For S3: additional CA certificates with which to verify the store. Default: `AWS_CA_BUNDLE`.'),
  credentials: z
    .strictObject({
      envPrefix: z
        .string()
        .regex(/^[A-Za-z][A-Za-z0-9_]{0,62}_$/, 'the beginning of a variable name, such as SNAPSHOTS_')
        .exactOptional()
        .describe(
          'Read the credentials from the usual environment variables with this prefix, ' +
            'such as `SNAPSHOTS_AWS_ACCESS_KEY_ID`.',
        ),
      profile: z
        .string()
        .min(1)
        .exactOptional()
        .describe('For S3: use this profile of the AWS configuration.'),
    })
    .exactOptional()
    .describe("Where this store's credentials come from. Default: the provider's usual sources."),
  encryption: z
    .strictObject({
      algorithm: z.enum(['AES256', 'aws:kms']),
      kmsKeyId: z.string().min(1).exactOptional().describe('The KMS key, for `aws:kms`.'),
    })
    .exactOptional()
    .describe('Server-side encryption of new objects.'),
  retention: z
    .strictObject({
      mode: z.enum(['governance', 'compliance']),
      days: z.number().int().min(1).max(36_500),
    })
    .exactOptional()
    .describe('How long new objects are protected from deletion. Requires a bucket with Object Lock.'),
  keys: z
    .strictObject({
      trusted: z
        .array(publicKey)
        .min(1)
        .max(16)
        .describe('The trusted public keys. Objects that none of them has signed are ignored.'),
      file: path
        .exactOptional()
        .describe('The private key with which this machine signs. Without it, the machine can only read.'),
      recipients: z
        .array(recipient)
        .min(1)
        .max(16)
        .exactOptional()
        .describe(
          'The `age` recipients for which new objects are encrypted. Without them, nothing is encrypted.',
        ),
      identity: path
        .exactOptional()
        .describe(
          'The file with the `age` identity that decrypts the objects. Machines that write need it too.',
        ),
    })
    .exactOptional()
    .describe(
      'The signing and encryption keys, from `vlog-dr keys create`. ' +
        'Without them, the repository is unsigned.',
    ),
});

export type RepositoryConfigInput = Frozen<z.infer<typeof repositorySchema>>;
