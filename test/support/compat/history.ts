import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { dataFile, openDatabases } from '../../../src/log/server/lmdb/open.ts';
import { readOwner } from '../../../src/log/server/lmdb/owner.ts';
import { type Operator, until } from './build.ts';

/** Builds up the history of a cluster, using only the commands of the release under test. */

/**
 * Plans and journals contain the path of this directory. The path is fixed so that it reveals nothing about
 * the recording machine.
 */
export const FIXTURE_DIR = '/tmp/vlog-dr-fixture';
export const ENTRIES = 150;
export const TRIMMED = 20;

/** Starts a native cluster, loads it, trims it and backs up its data. */
export async function startLoaded(operator: Operator, metaStore = 'file'): Promise<void> {
  await operator.run(`sandbox up --servers 4 --metastore ${metaStore} --repo file://DIR/repository`);
  await mkdir(join(operator.dir, 'plans'));
  await operator.run(`sandbox load --entries ${ENTRIES} --size 40 --reconfigure-every 50`);
  await operator.run(`log trim 1 --to ${TRIMMED} --apply --yes`);
  await operator.run('backup --data');
  await operator.run('restore-point create --name saved');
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
 * Kills every LogServer during appends, so that only the append journals hold the last entries. The log also
 * has a striped loglet.
 */
export async function crashUnderLoad(operator: Operator): Promise<void> {
  const countAcknowledged = async () =>
    (await readFile(join(operator.dir, 'acked.jsonl'), 'utf8')).split('\n').length;
  await operator.run('sandbox up --servers 4 --repo file://DIR/repository');
  await operator.run('reconfigure 1 --stripes 2 --apply --yes');
  await operator.run('sandbox load --entries 20 --size 40');
  await operator.run('reconfigure 1 --kind native --apply --yes');
  const { logServers } = await operator.json('sandbox status');
  const load = operator.start('sandbox load --forever --size 40');
  try {
    await until('acknowledged entries', async () => (await countAcknowledged()) > 200);
    for (const { pid } of logServers) process.kill(pid, 'SIGKILL');
  } finally {
    load.child.kill('SIGKILL');
    await load.ended;
  }
  await operator.run('sandbox down');
  let marked = 0;
  for (const { id } of logServers) {
    const databases = openDatabases(dataFile(join(operator.dir, 'data', id)), true);
    if (readOwner(databases).journal !== undefined) marked += 1;
    await databases.root.close();
  }
  if (marked < 2) throw new Error('The servers were not using their append journals. Try again.');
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
}

async function mustKill(operator: Operator, line: string, record: number, like: string): Promise<void> {
  if (!(await operator.killAtRecord(line, record, like)))
    throw new Error(`\`${line}\` finished before it could be killed.`);
}
