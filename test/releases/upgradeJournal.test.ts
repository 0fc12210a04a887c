import { join } from 'node:path';
import { expect, test } from 'vitest';
import { dataFile, openDatabases } from '../../src/log/server/lmdb/open.ts';
import { readOwner } from '../../src/log/server/lmdb/owner.ts';
import { type Operator, until } from '../compat/support/build.ts';
import { RELEASES } from '../compat/support/fixtures.ts';
import { expectNothingLost, restart, SERVERS, startRelease } from '../compat/support/upgrade.ts';

async function needsJournal({ dir }: Operator, id: string): Promise<boolean> {
  const databases = openDatabases(dataFile(join(dir, 'data', id)), true);
  const { journal } = readOwner(databases);
  await databases.root.close();
  return journal !== undefined;
}

test.each(RELEASES)('%s refuses a store that needs its journal, and opens it afterwards', async (release) => {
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
