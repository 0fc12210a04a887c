import { join } from 'node:path';
import { expect, test } from 'vitest';
import { dataFile, openDatabases } from '../../src/log/server/lmdb/open.ts';
import { readOwner } from '../../src/log/server/lmdb/owner.ts';
import { type Operator, until } from '../support/compat/build.ts';
import { RELEASES } from '../support/compat/fixtures.ts';
import {
  expectNothingLost,
  expectProgress,
  restart,
  SERVERS,
  startRelease,
} from '../support/compat/upgrade.ts';

const BEFORE_JOURNAL = ['dda11f9d', '3c403f12', '364d43e1'];
const WITH_JOURNAL = RELEASES.filter((release) => !BEFORE_JOURNAL.includes(release));

async function needsJournal({ dir }: Operator, id: string): Promise<boolean> {
  const databases = openDatabases(dataFile(join(dir, 'data', id)), true);
  const { journal } = readOwner(databases);
  await databases.root.close();
  return journal !== undefined;
}

test.each(WITH_JOURNAL)('%s replays the journals after all servers have crashed', async (release) => {
  const { old, current } = await startRelease(release);
  for (const id of SERVERS) await restart(current, id);
  const load = current.start('sandbox load --forever');
  await until('a crash of servers that use their journals', async () => {
    const { logServers } = await current.json('sandbox status');
    await expectProgress(current);
    for (const { pid } of logServers) process.kill(pid, 'SIGKILL');
    for (const id of SERVERS) if (await needsJournal(current, id)) return true;
    for (const id of SERVERS) await current.run(`sandbox start ${id}`);
    return false;
  }).finally(() => load.stop());

  for (const id of SERVERS) await old.run(`sandbox start ${id}`);
  await old.run('sandbox load --entries 20');
  await expectNothingLost(old);
});

test.each(BEFORE_JOURNAL)('%s refuses a store only while it needs its journal', async (release) => {
  const { old, current } = await startRelease(release);
  for (const id of SERVERS) await restart(current, id);
  const load = current.start('sandbox load --forever');
  const killed = await until('a server that was killed while it used its journal', async () => {
    for (const id of SERVERS) {
      if (!(await needsJournal(current, id))) continue;
      await current.run(`sandbox kill ${id}`);
      if (await needsJournal(current, id)) return id;
      await current.run(`sandbox start ${id}`);
    }
    return undefined;
  }).finally(() => load.stop());

  for (const line of [`sandbox start ${killed}`, `rebuild-metastore --from-data-dir DIR/data/${killed}`]) {
    const { code, stderr } = await old.start(line).ended;
    expect(code).not.toBe(0);
    expect(stderr).toContain('store record owner');
  }

  await current.run(`sandbox start ${killed}`);
  // The new loglet has no entries, so no server starts to use its journal again.
  await current.run('reconfigure 1 --apply --yes');
  for (const id of SERVERS) {
    await until(`${id} to be idle`, async () => !(await needsJournal(current, id)));
    await restart(old, id);
  }
  await old.run('sandbox load --entries 20');
  await expectNothingLost(old);
});
