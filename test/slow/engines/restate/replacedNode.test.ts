import { afterEach, expect, test, vi } from 'vitest';
import { eventually, isDone, RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
afterEach(async () => {
  vi.unstubAllEnvs();
  await sandbox.down();
});

test('a new node replaces a lost one in every log, even when Restate does not move logs by itself', async () => {
  vi.stubEnv('RESTATE_BIFROST__DISABLE_AUTO_IMPROVEMENT', 'true');
  sandbox = await RestateSandbox.up('builtin');
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.stopLoad();
  await sandbox.settled();
  const lost = await sandbox.followerOnly();
  await sandbox.replace(lost);
  await eventually(`a write without ${lost}`, () => isDone(sandbox.cluster.registers.proveWritable()));
  await sandbox.cli.must(0, 'repair', '--replace', lost, '--apply', '--yes');
  const ids = await sandbox.idsByName();
  expect(ids.has(lost)).toBe(false);
  const left = new Set(sandbox.names.map((name) => ids.get(name)));
  for (const segments of (await sandbox.chains()).logs.values()) {
    const last = segments.at(-1);
    expect(last?.kind === 'replicated' && new Set(last.nodeset)).toEqual(left);
  }
  await sandbox.check();
});
