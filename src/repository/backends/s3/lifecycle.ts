import {
  GetBucketLifecycleConfigurationCommand,
  GetBucketVersioningCommand,
  type LifecycleRule as S3Rule,
} from '@aws-sdk/client-s3';
import { plural } from '../../../core/text.ts';
import type { LifecycleRule } from '../bucketRepository.ts';
import { Requester } from '../requester.ts';
import { S3Bucket, type S3Options } from './bucket.ts';

/** An object in these classes must be restored, which takes hours, before it can be read. */
const OFFLINE_CLASSES: readonly (string | undefined)[] = ['GLACIER', 'DEEP_ARCHIVE'];

export async function readS3Rules(bucket: string, options: S3Options): Promise<LifecycleRule[]> {
  return (await withBucket(bucket, options, readRules)).flatMap(convertS3Rule);
}

/** The actions that a versioned bucket needs to remove a deleted object. The names are those of S3's API. */
export type CleanUpAction = 'NoncurrentVersionExpiration' | 'ExpiredObjectDeleteMarker';

/** Lists the actions that no rule applies to the whole prefix. Returns `undefined` without versioning. */
export function findMissingCleanUp(
  { bucket, prefix }: { readonly bucket: string; readonly prefix: string },
  options: S3Options,
): Promise<CleanUpAction[] | undefined> {
  return withBucket(bucket, options, async (session) => {
    const { Status } = await session.requests.read('read the versioning of the bucket', (attempt) =>
      session.client.send(new GetBucketVersioningCommand({ Bucket: bucket }), attempt),
    );
    if (Status !== 'Enabled') return undefined;
    const rules = (await readRules(session)).filter((rule) => coversPrefix(rule, prefix));
    const missing: CleanUpAction[] = [];
    if (!rules.some(expiresAllVersions)) missing.push('NoncurrentVersionExpiration');
    if (!rules.some(({ Expiration }) => Expiration?.ExpiredObjectDeleteMarker))
      missing.push('ExpiredObjectDeleteMarker');
    return missing;
  });
}

/** Most objects only ever have one version, so a rule that retains the newest versions never removes them. */
function expiresAllVersions({ NoncurrentVersionExpiration: expiration }: S3Rule): boolean {
  return expiration?.NoncurrentDays !== undefined && !expiration.NewerNoncurrentVersions;
}

function coversPrefix(rule: S3Rule, prefix: string): boolean {
  const { ObjectSizeGreaterThan, ObjectSizeLessThan } = rule.Filter?.And ?? rule.Filter ?? {};
  const selectsSizes = Boolean(ObjectSizeGreaterThan || ObjectSizeLessThan);
  return mayApply(rule) && !selectsSizes && prefix.startsWith(readPrefix(rule));
}

interface Session {
  readonly bucket: string;
  readonly client: S3Bucket;
  readonly requests: Requester;
}

async function withBucket<T>(
  bucket: string,
  options: S3Options,
  use: (session: Session) => Promise<T>,
): Promise<T> {
  const client = new S3Bucket({ bucket, url: `s3://${bucket}` }, options);
  try {
    return await use({ bucket, client, requests: new Requester(client, options) });
  } finally {
    client.close();
  }
}

function readRules({ bucket, client, requests }: Session): Promise<S3Rule[]> {
  return requests.read('read the lifecycle rules', (attempt) =>
    client.send(new GetBucketLifecycleConfigurationCommand({ Bucket: bucket }), attempt).then(
      ({ Rules = [] }) => Rules,
      (error: unknown) => {
        if (client.describe(error).name === 'NoSuchLifecycleConfiguration') return [];
        throw error;
      },
    ),
  );
}

/** A rule that selects tags never applies, because vlog-dr sets none. */
function mayApply({ Status, Filter }: S3Rule): boolean {
  return Status === 'Enabled' && Filter?.Tag === undefined && (Filter?.And?.Tags ?? []).length === 0;
}

function readPrefix({ Filter, Prefix }: S3Rule): string {
  return Filter?.And?.Prefix ?? Filter?.Prefix ?? Prefix ?? '';
}

function convertS3Rule(rule: S3Rule, index: number): LifecycleRule[] {
  const { ID: name = `number ${index + 1}`, Expiration, Transitions = [] } = rule;
  if (!mayApply(rule)) return [];
  const prefixes = [readPrefix(rule)];
  const transition = Transitions.find(({ StorageClass }) => OFFLINE_CLASSES.includes(StorageClass));
  const actions = [
    ['deletes', Expiration],
    ['archives', transition],
  ] as const;
  return actions.flatMap(([action, time]) => {
    if (time?.Days !== undefined)
      return [{ name, action, when: `after ${plural(time.Days, 'day')}`, prefixes }];
    return time?.Date
      ? [{ name, action, when: `from ${time.Date.toISOString().slice(0, 10)} on`, prefixes }]
      : [];
  });
}
