import { expect, test } from 'vitest';
import { archiveSurvivors } from '../../../../src/engines/restate/archive/survivors.ts';
import { Setup } from '../../../support/restate/archiverSetup.ts';

/** Only node 3 survives, and it has sealed both loglets. */
async function saveSurvivor({ logs, repository }: Setup): Promise<number> {
  for (const id of [1, 2]) logs.down.add(id);
  for (const logId of [0, 1]) logs.last(logId).sealed = true;
  return await archiveSurvivors(logs.deps(repository));
}

test('a survivor adds its acknowledged records up to its first hole, and claims no later time', async () => {
  const setup = await Setup.begun();
  const { logs, archive } = setup;
  const [{ completeUntil }] = (await archive.summarize()).histories;
  logs.append(0, 3);
  logs.append(0, 1, { holders: [1, 2] });
  logs.append(0, 3);
  logs.append(1, 2);
  logs.append(1, 2, { isCommitted: false });
  expect(await saveSurvivor(setup)).toBe(5);
  expect(await setup.archived(0)).toEqual(logs.committed(0).slice(0, 13));
  expect(await setup.archived(1)).toEqual(logs.committed(1));
  expect((await archive.summarize()).histories).toMatchObject([{ completeUntil }]);
});

test('a survivor whose log differs from the archive adds nothing, and begins no history', async () => {
  const setup = await Setup.begun();
  setup.logs.extend(0, 5n);
  for (const logId of [0, 1]) setup.logs.append(logId, 10);
  expect(await saveSurvivor(setup)).toBe(0);
  expect(await setup.archive.listNumbers()).toEqual([1]);
});
