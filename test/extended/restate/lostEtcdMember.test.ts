import { expect, onTestFinished, test } from 'vitest';
import { assessSandbox, replaceLostMember } from '../../support/lostMember.ts';
import { RestateSandbox } from '../../support/restate.ts';

test("the playbook replaces one member of Restate's etcd, and rewrites no register", async () => {
  const sandbox = await RestateSandbox.up('etcd');
  onTestFinished(() => sandbox.down());
  const readVersion = async () => (await assessSandbox(sandbox.cli)).metaStore.registers?.nodes_config;
  const before = await readVersion();
  await replaceLostMember(sandbox.cli);
  expect(before).toBeGreaterThan(0);
  expect(await readVersion()).toBe(before);
  await sandbox.reconfigure(0);
});
