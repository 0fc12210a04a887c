import { appendFile } from 'node:fs/promises';
import { vi } from 'vitest';
import { stringify } from 'yaml';
import type { Connection } from '../s3/gateway.ts';
import { startS3 } from '../s3/s3.ts';

/**
 * Makes nodes that start from now on store their partition snapshots in a new bucket. Returns the destination
 * URL.
 */
export async function keepSnapshotsInS3(): Promise<string> {
  const s3 = await startS3();
  const destination = `s3://${await s3.newBucket()}/partitions`;
  stubSnapshotSettings(s3, destination);
  return destination;
}

/** Sets the variables from which a node takes the destination of its partition snapshots. */
export function stubSnapshotSettings(s3: Connection, destination: string): void {
  const settings = {
    DESTINATION: destination,
    AWS_REGION: s3.region,
    AWS_ENDPOINT_URL: s3.endpoint,
    AWS_ALLOW_HTTP: 'true',
    AWS_ACCESS_KEY_ID: s3.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
  };
  for (const [name, value] of Object.entries(settings))
    vi.stubEnv(`RESTATE_WORKER__SNAPSHOTS__${name}`, value);
}

/**
 * Adds the destination that `keepSnapshotsInS3` returned to a configuration file, and its credentials to the
 * environment.
 */
export async function configureSnapshots(config: string, url: string): Promise<void> {
  const { endpoint, region, accessKeyId, secretAccessKey } = await startS3();
  vi.stubEnv('AWS_ACCESS_KEY_ID', accessKeyId);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', secretAccessKey);
  await appendFile(config, stringify({ partitionSnapshots: { url, endpoint, region } }));
}
