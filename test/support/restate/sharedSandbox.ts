import { afterAll, afterEach, beforeEach } from 'vitest';
import { RestateSandbox } from '../restate.ts';

/**
 * Shares one cluster among the tests of a file, and creates it before the first test. After a failure, the
 * next test or retry gets a new cluster, so that it does not inherit a broken one. `begin` receives each new
 * cluster and may do the common setup.
 */
export function shareSandbox(
  flags: Parameters<typeof RestateSandbox.up>,
  begin: (sandbox: RestateSandbox) => void | Promise<void>,
): void {
  let sandbox: RestateSandbox | undefined;
  const end = async () => {
    const ended = sandbox;
    sandbox = undefined;
    await ended?.down();
  };
  beforeEach(async () => {
    if (sandbox !== undefined) return;
    sandbox = await RestateSandbox.up(...flags);
    await begin(sandbox);
  });
  afterEach(async ({ task }) => {
    if (task.result?.state === 'fail') await end();
  });
  afterAll(end);
}
