import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, vi } from 'vitest';
import { CHAINS, type Chains } from '../../../../src/core/restate/values.ts';
import { serverProgram } from '../../../../src/engines/restate/nodes/local.ts';
import { query } from '../../../../src/lab/sandbox/restate/http.ts';
import type { CallLoad } from '../../../../src/lab/sandbox/restate/load.ts';
import { realClock } from '../../realClock.ts';
import { eventually, isDone, RestateSandbox } from '../../restate.ts';
import { SeededRandom } from '../../seededRandom.ts';
import { ETCD_SNAPSHOT, saveDisks, saveHistory, saveOlderDisks } from './disks.ts';
import { awaitReplicas, EVENTS, type Stage } from './events.ts';
import { describeTruth } from './oracle.ts';
import type { Scenario } from './scenario.ts';

const run = promisify(execFile);

const PAYMENTS_PER_STEP = 20;
/** A log-server saves its known global tail every ten seconds. */
const TAIL_SAVED_MS = 11_000;

/** Plays a scenario on a real cluster, kills all nodes, and saves their disks and the true chains in `disks`. */
export async function generateHistory(scenario: Scenario, disks: string): Promise<void> {
  const restateVersion = (await run(await serverProgram(), ['--version'])).stdout.trim().split(' ')[1];
  const isOptional = restateVersion.startsWith('1.7.');
  const { VLOG_DR_RESTATE_SERVER } = process.env;
  const env = {
    ...(VLOG_DR_RESTATE_SERVER && { VLOG_DR_RESTATE_SERVER }),
    ...(isOptional && scenario.enablesVqueues && { RESTATE_EXPERIMENTAL_ENABLE_VQUEUES: 'true' }),
  };
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const sandbox = await RestateSandbox.up(
    scenario.store,
    ...(scenario.hasBackup ? ['--repo', 'file:///REPO'] : []),
  );
  try {
    const hasVqueues = (await query(sandbox.bank.admin, 'SELECT id FROM sys_vqueues LIMIT 1')).length > 0;
    expect(hasVqueues, 'vqueues').toBe(!isOptional || scenario.enablesVqueues);
    const nodeIds = Object.fromEntries(await sandbox.idsByName());
    await prepare(sandbox, scenario, disks);
    const trimmed = await play(sandbox, scenario, disks);
    await saveDisks(sandbox, scenario, disks);
    const truth = describeTruth(await readLastChains(sandbox), trimmed);
    const [origin, { ledger }] = [sandbox.cli.dir, sandbox.bank];
    await saveHistory(disks, { scenario, restateVersion, hasVqueues, env, origin, nodeIds, truth, ledger });
  } catch (error) {
    console.error((await sandbox.said(/\S/)).join('\n'));
    throw error;
  } finally {
    await sandbox.down();
  }
}

async function prepare(sandbox: RestateSandbox, scenario: Scenario, disks: string): Promise<void> {
  // Without partition snapshots, a node cannot become a replica of a trimmed log, so every node must be one already.
  if (scenario.events.includes('trim'))
    await sandbox.cluster.setReplication({ log: { node: 2 }, partition: { node: 3 } });
  await awaitReplicas(sandbox);
  await sandbox.settled();
  if (scenario.hasBackup) await sandbox.cli.must(0, 'backup', '--no-data');
  if (scenario.store === 'etcd') {
    const endpoint = `http://127.0.0.1:${sandbox.state.metaStore.members[0].port}`;
    await run('etcdctl', ['--endpoints', endpoint, 'snapshot', 'save', join(disks, ETCD_SNAPSHOT)]);
  }
}

/** Returns the last trimmed LSN of each log. All nodes are dead afterwards. */
async function play(
  sandbox: RestateSandbox,
  { seed, events, loss, recoveries }: Scenario,
  disks: string,
): Promise<Stage['trimmed']> {
  let load: CallLoad;
  const stage: Stage = {
    sandbox,
    random: new SeededRandom(seed),
    trimmed: new Map(),
    startLoad() {
      // Two loads keep appends in flight during most seals.
      sandbox.startLoad({ isPaced: false });
      load = sandbox.startLoad({ isPaced: false });
    },
    progress: () => sandbox.until(load, PAYMENTS_PER_STEP),
  };
  stage.startLoad();
  await stage.progress();
  // Every history needs calculated ends, whatever its events are.
  await sandbox.reconfigureAll();
  await stage.progress();
  for (const event of events) {
    await EVENTS[event](stage);
    await awaitReplicas(sandbox);
    await stage.progress();
  }
  for (const { older } of recoveries.filter((one) => one.older !== undefined)) {
    await saveOlderDisks(sandbox, older, disks);
    await awaitReplicas(sandbox);
    await stage.progress();
  }
  if (loss !== 'under load') await sandbox.applied();
  if (loss === 'when idle') await realClock.sleep(TAIL_SAVED_MS);
  expect(await sandbox.panics(), 'panics before the loss').toEqual([]);
  await sandbox.cli.must(0, 'sandbox', 'kill', ...sandbox.names);
  await sandbox.stopLoad();
  return stage.trimmed;
}

/**
 * Restate may change a chain until its last moment, so the truth is read after the nodes have died. To serve the
 * built-in store, they start again without any role that could seal a log.
 */
async function readLastChains(sandbox: RestateSandbox): Promise<Chains> {
  const { cli, cluster, names, state } = sandbox;
  if (state.metaStore.kind === 'builtin') {
    for (const name of names) {
      const config = await cli.text('nodes', `${name}.toml`);
      await writeFile(
        cli.file('nodes', `${name}.toml`),
        config.replace(/^roles = .*/, 'roles = ["metadata-server"]'),
      );
    }
    await sandbox.startSupervised(() =>
      eventually('the chains', () => isDone(cluster.registers.get(CHAINS))),
    );
  }
  return await sandbox.chains();
}
