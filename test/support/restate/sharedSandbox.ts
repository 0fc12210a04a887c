import { afterAll, afterEach, beforeEach } from 'vitest';
import { RestateSandbox } from '../restate.ts';

/**
 * One cluster for the tests of a file, made with the first of them. None inherits a ruin: whatever comes after a try that failed,
 * its own second one included, begins on a new cluster. `begin` hands it out, and may do what all tests need.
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
