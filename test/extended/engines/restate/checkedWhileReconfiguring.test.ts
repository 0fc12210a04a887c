import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { RestateSandbox } from '../../../support/restate.ts';

test('verify reports no loss while a busy cluster keeps reconfiguring its logs', async () => {
  const sandbox = await RestateSandbox.up('builtin');
  onTestFinished(() => sandbox.down());
  await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
  const stop = new AbortController();
  let rounds = 0;
  const reconfiguring = (async () => {
    for (; !stop.signal.aborted; rounds += 1) {
      await sandbox.reconfigureAll();
      await sleep(200);
    }
  })();
  try {
    for (let checks = 0; checks < 8 || rounds < 20; checks += 1) {
      const { problems, checked } = JSON.parse((await sandbox.cli.run(['verify', '--json'])).stdout);
      expect(problems.filter(({ weighs, positions }) => weighs === 'loss' || positions)).toEqual([]);
      expect(checked.positions).toBeGreaterThan(0);
    }
  } finally {
    stop.abort();
    await reconfiguring;
  }
});
