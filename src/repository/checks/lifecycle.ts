import { parseBucketAddress } from '../backends/bucketAddress.ts';
import type { LifecycleRule } from '../backends/bucketRepository.ts';
import { type BackendOptions, repositoryScheme } from '../backends/schemes.ts';
import { OWN_PREFIXES } from '../layout.ts';

/**
 * Returns the bucket's rules that apply to objects of the repository, or `undefined` if its service does not
 * reveal them. No age is safe, because new backups keep using old objects. Throws `PortError` if the rules
 * cannot be read.
 */
export async function findHarmfulRules(options: BackendOptions): Promise<LifecycleRule[] | undefined> {
  const scheme = repositoryScheme(options.url);
  if (scheme !== 's3' && scheme !== 'gs') return undefined;
  const { bucket, prefix } = parseBucketAddress(scheme, options.url);
  const rules =
    scheme === 's3'
      ? await (await import('../backends/s3/lifecycle.ts')).readS3Rules(bucket, options)
      : await (await import('../backends/gcs/gcs.ts')).readGcsRules(bucket, options);
  return rules.filter(({ prefixes }) => prefixes.some((one) => reachesRepository(one, prefix)));
}

/**
 * Lists the lifecycle actions that a versioned S3 bucket lacks to remove the repository's deleted objects.
 * Returns `undefined` for any other bucket. Throws `PortError` if the bucket's settings cannot be read.
 */
export async function findMissingRules(options: BackendOptions): Promise<string[] | undefined> {
  if (repositoryScheme(options.url) !== 's3') return undefined;
  const { findMissingCleanUp } = await import('../backends/s3/lifecycle.ts');
  return await findMissingCleanUp(parseBucketAddress('s3', options.url), options);
}

function reachesRepository(rulePrefix: string, prefix: string): boolean {
  return OWN_PREFIXES.some(
    (name) => (prefix + name).startsWith(rulePrefix) || rulePrefix.startsWith(prefix + name),
  );
}
