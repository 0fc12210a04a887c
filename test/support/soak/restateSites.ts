import { appendFile } from 'node:fs/promises';
import { onTestFinished, vi } from 'vitest';
import { stringify } from 'yaml';
import { urlOf } from '../../../src/lab/sandbox/layout.ts';
import { nodeConfigPath } from '../../../src/lab/sandbox/restate/members.ts';
import { createSecondSite } from '../../../src/lab/sandbox/restate/secondSite.ts';
import { stubSnapshotSettings } from '../restate/partitionSnapshots.ts';
import { Site } from '../restate/twoSites.ts';
import { RestateSandbox } from '../restate.ts';
import { Authority } from './authority.ts';
import { SoakStore } from './store.ts';
import { startTlsFront } from './tlsFront.ts';

const DESTINATION = 'RESTATE_WORKER__SNAPSHOTS__DESTINATION';
/** Four nodes must share a small machine for a long time, so they exchange fewer heartbeats. */
const CALM = { RESTATE_GOSSIP_TICK_INTERVAL: '400ms', RESTATE_METADATA_SERVER__RAFT_TICK_INTERVAL: '300ms' };

export type RestateSites = Awaited<ReturnType<typeof upRestateSites>>;

/**
 * Starts the bank on three nodes, and one empty node for a standby, which is reached through TLS. Each site
 * has its own gate to the store. Everything ends with the test.
 */
export async function upRestateSites() {
  const [store, authority] = [await SoakStore.start(), await Authority.create()];
  const [east, west] = [await store.openGate(), await store.openGate()];
  const [snapshots, standbySnapshots] = [east.locate('east'), west.locate('west')];
  for (const [name, value] of Object.entries(CALM)) vi.stubEnv(name, value);
  stubSnapshotSettings(store.connection, snapshots.url);
  const sandbox = await RestateSandbox.up('builtin', '--logs', '2');
  onTestFinished(() => sandbox.down());
  const { dir } = sandbox.cli;
  const settings = { repository: east.locate('dr'), partitionSnapshots: snapshots };
  await appendFile(sandbox.cli.file('vlog-dr.yaml'), stringify(settings));

  const { restate } = sandbox.state;
  const oneNode = { ...sandbox.state, restate: { ...restate, nodes: restate.nodes.slice(0, 1) } };
  const second = await createSecondSite({ dir, state: oneNode }, `${dir}.west`);
  const standby = new Site(second);
  onTestFinished(() => standby.cli.down());
  const [{ id, port }] = second.state.logServers;
  const front = await startTlsFront(authority, port);
  await standby.configure({
    repository: west.locate('dr'),
    partitionSnapshots: standbySnapshots,
    dial: { [urlOf(port)]: front.url },
    ...authority.files,
  });
  await appendFile(
    nodeConfigPath(second.dir, id),
    `[worker.snapshots]\ndestination = "${standbySnapshots.url}"\n`,
  );
  /** The environment holds production's destination, which would override the file of the standby's node. */
  const startStandby = async (): Promise<void> => {
    vi.stubEnv(DESTINATION, undefined);
    await standby.nodes('start').finally(() => vi.stubEnv(DESTINATION, snapshots.url));
  };
  await startStandby();
  const gates = { follower: east.gate, replicator: west.gate };
  return { store, authority, front, gates, sandbox, standby, startStandby };
}
