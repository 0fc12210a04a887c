import { GetBucketLifecycleConfigurationCommand, type LifecycleRule as S3Rule } from '@aws-sdk/client-s3';
import { plural } from '../../../core/text.ts';
import type { LifecycleRule } from '../bucketRepository.ts';
import { Requester } from '../requester.ts';
import { S3Bucket, type S3Options } from './bucket.ts';

/** An object in these classes must be restored, which takes hours, before it can be read. */
const OFFLINE_CLASSES: readonly (string | undefined)[] = ['GLACIER', 'DEEP_ARCHIVE'];

export async function readS3Rules(bucket: string, options: S3Options): Promise<LifecycleRule[]> {
  const client = new S3Bucket({ bucket, url: `s3://${bucket}` }, options);
  try {
    return await new Requester(client, options).read('read the lifecycle rules', (attempt) =>
      client.send(new GetBucketLifecycleConfigurationCommand({ Bucket: bucket }), attempt).then(
        ({ Rules = [] }) => Rules.flatMap(convertS3Rule),
        (error: unknown) => {
          if (client.describe(error).name === 'NoSuchLifecycleConfiguration') return [];
          throw error;
        },
      ),
    );
  } finally {
    client.close();
  }
}

/** A rule that selects tags never applies, because vlog-dr sets none. */
function convertS3Rule(rule: S3Rule, index: number): LifecycleRule[] {
  const { ID: name = `number ${index + 1}`, Status, Filter, Expiration, Transitions = [] } = rule;
  if (Status !== 'Enabled' || Filter?.Tag !== undefined || (Filter?.And?.Tags ?? []).length > 0) return [];
  const prefixes = [Filter?.And?.Prefix ?? Filter?.Prefix ?? rule.Prefix ?? ''];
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
