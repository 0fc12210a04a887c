import { once } from 'node:events';
import { createServer } from 'node:net';
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { parse } from 'yaml';
import type { RestateSandbox } from '../restate.ts';
import { startS3 } from '../s3/s3.ts';

/** The effects of an action on the systems that the sandbox's application uses. */
export interface Effects {
  readonly deploymentConnections: number;
  /** The objects of the snapshot destination that were written or deleted. */
  readonly changedSnapshotKeys: readonly string[];
}

/** Runs an action with the deployments replaced by a listener that counts connections. */
export async function recordEffects(
  sandbox: RestateSandbox,
  action: (countConnections: () => number) => Promise<unknown>,
): Promise<Effects> {
  const service = sandbox.state.restate?.counters;
  if (service === undefined) throw new Error('the sandbox has no service');
  const before = await listSnapshotObjects(sandbox);
  await sandbox.cli.must(0, 'sandbox', 'kill', service.id);
  let deploymentConnections = 0;
  const listener = createServer((socket) => {
    deploymentConnections += 1;
    socket.destroy();
  });
  await once(listener.listen(service.port, '127.0.0.1'), 'listening');
  try {
    await action(() => deploymentConnections);
  } finally {
    await once(listener.close(), 'close');
  }
  await sandbox.cli.must(0, 'sandbox', 'start', service.id);
  const after = await listSnapshotObjects(sandbox);
  const keys = new Set([...before.keys(), ...after.keys()]);
  return {
    deploymentConnections,
    changedSnapshotKeys: [...keys].filter((key) => before.get(key) !== after.get(key)),
  };
}

/** Returns the ETag and the time of the last write for each object. */
async function listSnapshotObjects({ cli }: RestateSandbox): Promise<Map<string, string>> {
  const { partitionSnapshots } = parse(await cli.text('vlog-dr.yaml')) as {
    partitionSnapshots: { url: string };
  };
  const client = (await startS3()).newClient();
  const Bucket = new URL(partitionSnapshots.url).host;
  const { Contents = [] } = await client
    .send(new ListObjectsV2Command({ Bucket }))
    .finally(() => client.destroy());
  if (Contents.length === 0) throw new Error(`${partitionSnapshots.url} holds no snapshot`);
  return new Map(
    Contents.map(({ Key = '', ETag, LastModified }) => [Key, `${ETag} ${LastModified?.getTime()}`]),
  );
}
