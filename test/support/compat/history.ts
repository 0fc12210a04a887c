import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Operator } from './build.ts';

/** Builds up the history of a cluster, using only the commands of the release under test. */

/**
 * Plans and journals contain the path of this directory. The path is fixed so that it reveals nothing about
 * the recording machine.
 */
export const FIXTURE_DIR = '/tmp/vlog-dr-fixture';
export const ENTRIES = 150;
export const TRIMMED = 20;

async function offers({ build }: Operator, command: string, word: string): Promise<boolean> {
  const { stdout } = await build.must([0], [...command.split(' ').filter(Boolean), '--help']);
  return stdout.includes(word);
}

/** Starts a native cluster, loads it, trims it and backs up its data. */
export async function startLoaded(operator: Operator, metaStore = 'file'): Promise<void> {
  await operator.run(`sandbox up --servers 4 --metastore ${metaStore} --repo file://DIR/repository`);
  await mkdir(join(operator.dir, 'plans'));
  await operator.run(`sandbox load --entries ${ENTRIES} --size 40 --reconfigure-every 50`);
  await operator.run(`log trim 1 --to ${TRIMMED} --apply --yes`);
  await operator.run('backup --data');
  if (await offers(operator, '', 'restore-point')) await operator.run('restore-point create --name saved');
}

/** Loses the MetaStore and saves the plans that would rebuild it. */
export async function loseMetaStore(operator: Operator): Promise<void> {
  await operator.run('sandbox lose-metastore');
  await operator.run('rebuild-metastore --from-loglets --plan-out DIR/plans/rebuild-metastore.json');
  await operator.run('force-new-cluster --plan-out DIR/plans/force-new-cluster.json', 0, 3);
}

/**
 * Starts the saved rebuild, and kills it once it has journaled the second plan, which it makes after the
 * fence.
 */
export async function interruptRebuild(operator: Operator): Promise<void> {
  await mustKill(operator, 'apply DIR/plans/rebuild-metastore.json --yes', 2, 'observe behind the fence');
}

export async function finishRebuild(operator: Operator): Promise<void> {
  const { runs } = await operator.json('runs list');
  await operator.run(`runs resume ${runs.at(-1).runId}`);
}

/**
 * Damages one entry on one server and makes that server detect the damage. Then saves a plan of every other
 * kind, and kills a playbook during its repair so that the run stays open.
 */
export async function damageAndLeaveRunOpen(operator: Operator): Promise<void> {
  const { logs } = await operator.json('assess', 0, 3);
  await operator.run(`sandbox corrupt ${logs[0].segments[0].nodeset[0]}`);
  await operator.run('verify', 3);
  for (const line of ['repair', 'seal 1', 'reconfigure 1', 'fence', 'admit s1', 'retire s4', 'restore 1'])
    await operator.run(`${line} --plan-out DIR/plans/${line.split(' ')[0]}.json`, 0, 3);
  const answers = 'schemaVersion: 1\nplaybook: entries-corrupt\nanswers: { disk: keep }\n';
  await writeFile(join(operator.dir, 'answers.yaml'), answers);
  const run = 'playbook run entries-corrupt --answers DIR/answers.yaml --yes';
  await mustKill(operator, run, 1, '"command":"repair"');
}

/**
 * Produces the backups, plans and journals of a Restate cluster. vlog-dr is not responsible for the
 * compatibility of the nodes' own data.
 */
export async function startRestate(operator: Operator): Promise<void> {
  await operator.run('sandbox up --driver restate --metastore etcd --repo file://DIR/repository');
  await mkdir(join(operator.dir, 'plans'));
  await operator.run('sandbox load --entries 20');
  await operator.run('backup');
}

export async function saveRestatePlans(operator: Operator): Promise<void> {
  await operator.run('sandbox lose-metastore --keep 1');
  await operator.run('force-new-cluster --plan-out DIR/plans/force-new-cluster.json', 0, 3);
  await operator.run('sandbox lose-metastore');
  const rebuild = 'rebuild-metastore --accept-unproven cluster --old-metastore-destroyed';
  await mustKill(
    operator,
    `${rebuild} --plan-out DIR/plans/rebuild-metastore.json --apply --yes`,
    1,
    '"result"',
  );
  await operator.run(`${rebuild} --apply --yes`, 0, 3);
  await operator.run('seal 0 --plan-out DIR/plans/seal.json');
  await operator.run('reconfigure 0 --apply --yes');
  if (!(await offers(operator, 'reconfigure', '--lost'))) return;
  await operator.run('sandbox kill n2 n3');
  await operator.run('reconfigure 0 --lost n2 --lost n3 --replication 1 --plan-out DIR/plans/forced.json', 3);
}

async function mustKill(operator: Operator, line: string, record: number, like: string): Promise<void> {
  if (!(await operator.killAtRecord(line, record, like)))
    throw new Error(`\`${line}\` finished before it could be killed.`);
}
