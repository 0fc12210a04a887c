import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { saveSandbox } from '../../../src/lab/sandbox/layout.ts';
import {
  nodeConfig,
  nodeConfigPath,
  restateSandboxConfig,
} from '../../../src/lab/sandbox/restate/members.ts';
import { freePorts } from '../../../src/system/network.ts';
import { RestateSandbox } from '../restate.ts';
import { startS3 } from '../s3/s3.ts';
import { keepSnapshotsInS3 } from './partitionSnapshots.ts';

/**
 * Starts the bank with its snapshots in the real S3 server, and with the repository there too if `inBucket`
 * is set.
 */
export async function upWithSnapshots({
  inBucket,
  hasCache = false,
  metaStore = 'builtin',
  nodes = 3,
}: {
  readonly inBucket: boolean;
  readonly hasCache?: boolean;
  readonly metaStore?: 'builtin' | 'etcd';
  readonly nodes?: number;
}): Promise<RestateSandbox> {
  const s3 = await startS3();
  vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
  const url = await keepSnapshotsInS3();
  const { RESTATE_WORKER__SNAPSHOTS__AWS_ENDPOINT_URL: endpoint } = process.env;
  const sandbox = await RestateSandbox.up(
    metaStore,
    '--servers',
    String(nodes),
    ...(inBucket ? [] : ['--repo', 'file:///REPO']),
  );
  const repository = { url: `s3://${await s3.newBucket()}/dr`, endpoint: s3.endpoint, region: s3.region };
  const settings = {
    partitionSnapshots: { url, endpoint, region: s3.region },
    ...(hasCache && { snapshotCache: `${url}-cache` }),
    ...(inBucket && { repository }),
  };
  await appendFile(sandbox.cli.file('vlog-dr.yaml'), stringify(settings));
  return sandbox;
}

/**
 * Deletes every node with its disk, and configures empty nodes with other names and ports. It starts none of
 * them.
 */
export async function replaceAllNodes(sandbox: RestateSandbox, names: readonly string[]): Promise<void> {
  const { cli, state } = sandbox;
  await cli.must(0, 'sandbox', 'wipe', ...sandbox.names);
  const ports = await freePorts(3 * names.length);
  const take = (): number => ports.shift() ?? 0;
  if (state.restate === undefined) throw new Error('not a Restate sandbox');
  sandbox.state = {
    ...state,
    logServers: names.map((id) => ({ id, port: take(), location: 'local/z1/r1' })),
    restate: { ...state.restate, nodes: names.map((id) => ({ id, adminPort: take(), ingressPort: take() })) },
  };
  const replaced = { dir: cli.dir, state: sandbox.state };
  await saveSandbox(replaced);
  for (const id of names) await writeFile(nodeConfigPath(cli.dir, id), nodeConfig(replaced, id));
  const file = cli.file('vlog-dr.yaml');
  const { addresses, nodes } = parse(restateSandboxConfig(replaced)) as Record<string, unknown>;
  await writeFile(file, stringify({ ...parse(await readFile(file, 'utf8')), addresses, nodes }));
}
