import { HeadObjectCommand } from '@aws-sdk/client-s3';
import { onTestFinished } from 'vitest';
import type { Retention } from '../../../src/repository/backends/s3/protection.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { MemoryRepository } from '../memory/repository.ts';
import { collect } from '../snapshots.ts';
import type { S3 } from './s3.ts';

const DAY = 86_400_000;

/** Creates a bucket with Object Lock for one test. */
export async function newLockedBucket(s3: S3) {
  const client = s3.newClient();
  onTestFinished(() => client.destroy());
  const Bucket = await s3.newBucket({ objectLock: true });
  const address = { url: `s3://${Bucket}`, endpoint: s3.endpoint, region: s3.region };
  const open = async (days?: number, mode: Retention['mode'] = 'compliance') => {
    const retention = days !== undefined && { retention: { mode, days } };
    const repository = await openS3Repository(address.url, { ...address, ...retention });
    onTestFinished(() => repository.close());
    return repository;
  };
  const countLockedDays = async (Key: string) => {
    const { ObjectLockRetainUntilDate: until } = await client.send(new HeadObjectCommand({ Bucket, Key }));
    return until === undefined ? 0 : (until.getTime() - Date.now()) / DAY;
  };
  /** Copies the objects that are still locked in 29 days. */
  const copySurvivors = async (target: Repository = new MemoryRepository()) => {
    const plain = await open();
    for (const key of await collect(plain.list('')))
      if ((await countLockedDays(key)) > 29) await target.put(key, (await plain.get(key)) ?? Buffer.of());
    return target;
  };
  return { Bucket, address, open, countLockedDays, copySurvivors };
}
