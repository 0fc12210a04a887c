import { readFile, writeFile } from 'node:fs/promises';
import { urlOf } from '../../../src/lab/sandbox/layout.ts';
import { listAccounts } from '../../../src/lab/sandbox/restate/bank/ledger.ts';
import { openVolumes } from '../../../src/lab/sandbox/restate/lostDisks.ts';
import { nodeConfigPath } from '../../../src/lab/sandbox/restate/members.ts';
import { realClock } from '../realClock.ts';
import { post } from '../restate/shop.ts';
import { eventually, isDone } from '../restate.ts';
import { MISHAPS, runTrial, type Trial } from './moves.ts';
import { RestateScenario, type Situation } from './restateTrial.ts';
import type { RestateWorkplace } from './restateWorkplace.ts';
import type { Scenario, ScenarioTable } from './scenario.ts';

const RESTORE = ['restore', '--to', 'latest'];
const REBUILD = ['rebuild-metastore', '--from-loglets'];

function scenarios(...situations: Situation[]): Scenario[] {
  return situations.map((situation) => new RestateScenario(situation));
}

/** Consecutive steps are interrupted with the operator at alternate sites. */
function moveScenario(move: Trial['move']): Scenario {
  return {
    name: move,
    programs: ['s3'],
    mishaps: MISHAPS[move],
    run: (trial) => runTrial({ ...trial, move, startsAt: trial.seed % 2 === 0 ? 'east' : 'west' }),
  };
}

/**
 * Destroys every node under load. A restore of the latest records keeps everything before the moment that it
 * states, and may keep whatever else was archived.
 */
async function loseAllNodes(workplace: RestateWorkplace, restore = RESTORE) {
  const { sandbox } = workplace;
  await sandbox.startJobs();
  await workplace.awaitArchived();
  await workplace.stopFollower();
  const newestAt = Date.now();
  await sandbox.cli.must(0, 'sandbox', 'wipe', ...sandbox.names);
  await sandbox.stopLoad();
  const { at } = await workplace.ask(...restore);
  return { restorePoint: { at, newestAt, until: Date.now() } };
}

/** Starts the empty nodes as Restate's defaults would, so that they form a new cluster. */
async function provisionThemselves({ sandbox }: RestateWorkplace): Promise<void> {
  const file = nodeConfigPath(sandbox.cli.dir, 'n1');
  const settings = await readFile(file, 'utf8');
  await writeFile(file, settings.replace('auto-provision = false', 'auto-provision = true'));
  await sandbox.cli.must(0, 'sandbox', 'start', 'n1');
  await eventually('the new cluster', () => isDone(sandbox.cluster.registers.proveWritable()));
  await writeFile(file, settings);
}

export const RESTATE_SCENARIOS: ScenarioTable = {
  'promote-standby': [moveScenario('switchover'), moveScenario('promote')],
  'abandon-promotion': [moveScenario('abandon')],
  'restore-cluster': scenarios({
    name: 'all nodes are lost',
    cause: async (workplace) => {
      // On a saturated cluster, the latest cut may be unproven, and its plan would need a consent.
      const command = [...RESTORE, '--nearest-proven'];
      return { allowance: await loseAllNodes(workplace, command), command };
    },
  }),
  'empty-nodes': scenarios({
    name: 'the replacement has provisioned itself',
    cause: async (workplace) => {
      const allowance = await loseAllNodes(workplace);
      await provisionThemselves(workplace);
      return { allowance, command: ['empty-nodes', '--set-aside', 'n1'] };
    },
  }),
  'restore-registers': scenarios({
    name: 'only copies of the volumes are left',
    cause: async (workplace) => {
      const { sandbox } = workplace;
      const volumes = openVolumes({ dir: sandbox.cli.dir, state: sandbox.state }, realClock);
      const { id, at } = await sandbox.cli.json(0, 'restore-point', 'create');
      for (const name of sandbox.names) await volumes.copy(name);
      await volumes.replace(sandbox.names);
      await sandbox.stopLoad();
      const allowance = { restorePoint: { at, until: Date.now() } };
      return { allowance, command: ['restore', '--to', id, '--from', 'volumes'] };
    },
  }),
  'restore-state': scenarios({
    name: 'two accounts were emptied',
    cause: async (workplace) => {
      const { sandbox } = workplace;
      await sandbox.applied();
      const moment = new Date().toISOString();
      const admin = urlOf(sandbox.state.restate?.nodes[0]?.adminPort ?? 0);
      for (const key of listAccounts(sandbox.bank.ledger).slice(0, 2))
        await post(`${admin}/services/account/state`, { object_key: key, new_state: {} });
      await workplace.awaitArchived();
      return { command: ['restore', '--to', moment, '--service', 'account'] };
    },
  }),
  'rebuild-registers': scenarios(
    {
      name: 'the built-in store is lost',
      cause: async (workplace) => {
        await workplace.awaitArchived();
        await workplace.sandbox.cli.must(0, 'sandbox', 'lose-metastore');
        return { command: [...REBUILD, '--old-metastore-destroyed'] };
      },
    },
    {
      name: 'etcd is empty',
      metaStore: 'etcd',
      cause: async ({ sandbox }) => {
        await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
        return { command: REBUILD };
      },
    },
    {
      name: 'one member of etcd survives',
      metaStore: 'etcd',
      cause: async ({ sandbox }) => {
        await sandbox.cli.must(0, 'sandbox', 'wipe', 'm2', 'm3');
        return { command: ['force-new-cluster'] };
      },
    },
  ),
  'end-log': scenarios({ name: 'a planned move', cause: async () => ({ command: ['reconfigure', '0'] }) }),
  'restate-repair': scenarios({
    name: 'a lost node has a replacement',
    nodes: 3,
    cause: async ({ sandbox }) => {
      // The test's own client knows only the first nodes.
      const lost = sandbox.names.at(-1) ?? '';
      await sandbox.replace(lost);
      await eventually(`a write without ${lost}`, () => isDone(sandbox.cluster.registers.proveWritable()));
      return { command: ['repair', '--replace', lost] };
    },
  }),
};
