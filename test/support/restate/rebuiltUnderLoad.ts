import { expect } from 'vitest';
import { expectContinued, type RestateSandbox } from '../restate.ts';
import { killALeader, watchForPanics } from './panics.ts';

export interface Applied {
  readonly applied: boolean;
  readonly verdict: string;
  readonly nodes: readonly { readonly setAside: boolean }[];
}

/**
 * Destroys the metadata store and rebuilds it while calls continue. Asserts that no call fails, that the old
 * chains are restored, that every log can be reconfigured, and that no node panics, even when a leader dies.
 * Finally checks the bank.
 */
export async function rebuiltUnderLoad(
  sandbox: RestateSandbox,
  lose: () => Promise<unknown> = () => sandbox.cli.must(0, 'sandbox', 'lose-metastore'),
): Promise<Applied> {
  const load = sandbox.startLoad();
  await sandbox.until(load, 40);
  await sandbox.settled();
  const before = await sandbox.chains();
  await sandbox.startJobs();
  await lose();
  await sandbox.until(load, 40);
  const rebuild = ['rebuild-metastore', '--apply', '--yes', '--from-loglets'];
  const applied = await sandbox.cli.json<Applied>(0, ...rebuild);
  expect(applied).toMatchObject({ applied: true, verdict: 'proven' });
  expectContinued(await sandbox.chains(), before);
  await sandbox.until(load, 40);
  await sandbox.reconfigureAll();
  await sandbox.until(load, 40);
  await watchForPanics(sandbox);
  await sandbox.stopLoad();
  expect(load.unknown, load.whyUnknown).toBe(0);
  await killALeader(sandbox);
  await sandbox.check();
  expect(await sandbox.panics()).toEqual([]);
  return applied;
}
