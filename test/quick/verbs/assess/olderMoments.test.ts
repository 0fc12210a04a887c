import { expect, test } from 'vitest';
import { checkMoments } from '../../../../src/repository/native/moments/check.ts';
import { assess } from '../../../../src/verbs/assess/native.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

/** Archives `abcdefg`, and trims it before a last moment. */
async function startTrimmedSite(): Promise<RestoredSite> {
  const site = await RestoredSite.withHistory();
  await site.compact();
  await site.log().trim(6n);
  await site.archive('h');
  await site.compact();
  return site;
}

test.each([0, 1, 2])(
  'assess calls no moment restorable that needs the lost, trimmed object %i',
  async (lost) => {
    const site = await startTrimmedSite();
    const before = (await assess(site.open().cluster)).archive?.restorable;
    await site.world.repository.delete((await site.listObjects())[lost]);

    const { archive } = await assess(site.open().cluster);
    expect(archive?.restorable).not.toEqual(before);
    expect(archive?.restorable).toEqual((await checkMoments(site.open().archive))?.restorable);
    expect(archive?.restorable.at(-1)?.until).toBe(before?.at(-1)?.until);
  },
);
