import { lchown, readdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '../../../src/system/network.ts';
import { directoryForTest } from '../../support/loopback.ts';
import { HAS_OTHER_ACCOUNT } from '../../support/otherAccount.ts';

/** Allocates a port while the directory of reservations is a link that this user owns. Returns what it wrote. */
async function allocateThroughLinkOf(uid: number): Promise<string[]> {
  const [temporary, target] = [await directoryForTest(), await directoryForTest()];
  const link = join(temporary, `vlog-dr-ports-${process.getuid()}`);
  await symlink(target, link);
  await lchown(link, uid, -1);
  vi.stubEnv('TMPDIR', temporary);
  onTestFinished(() => vi.unstubAllEnvs());
  expect(await freePorts(1)).toHaveLength(1);
  return await readdir(target);
}

test('reserves a port through a link of its own account', async () => {
  expect(await allocateThroughLinkOf(process.getuid())).toHaveLength(1);
});

test.runIf(HAS_OTHER_ACCOUNT)('writes nothing through a link that another account has made', async () => {
  expect(await allocateThroughLinkOf(65_534)).toEqual([]);
});
