import { expect, test } from 'vitest';
import { toDrError } from '../../../../src/cli/terminal/failure.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { from } from '../../../../src/system/origin.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { texts } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const READS = ['get', 'list', 'marks', 'proveWritable', 'getRestore'];
const WRITES = ['compareAndSet', 'compareAndSetRestore'];

/** The MetaStore goes down for `awayMs` at this call. If the call is a write, only its reply is lost. */
async function restoreWithOutage({ call, awayMs = 2_000, ...options }) {
  const site = await RestoredSite.withHistory();
  site.lose();
  const { clock } = site.world;
  let [calls, downUntil] = [0, 0];
  const fail = (failure) => new PortError(failure, { subject: 'MetaStore', message: 'ECONNREFUSED' });
  const enter = (): void => {
    calls += 1;
    if (calls === call) downUntil = clock.now() + awayMs;
    if (clock.now() < downUntil) throw fail('unavailable');
  };
  const wrap = (port) => {
    if (!('getRestore' in port)) return port;
    const guard =
      (name: string) =>
      async (...args) => {
        if (calls + 1 === call && WRITES.includes(name)) {
          await port[name](...args);
          [calls, downUntil] = [call, clock.now() + awayMs];
          throw fail('outcomeUnknown');
        }
        enter();
        return await port[name](...args);
      };
    const methods = Object.fromEntries([...READS, ...WRITES].map((name) => [name, guard(name)]));
    async function* history(...args) {
      for await (const chain of port.history(...args)) {
        enter();
        yield chain;
      }
    }
    return from('metaStore', withMethods(port, { ...methods, history }));
  };
  const plan = await site.plan('latest', options);
  const startedAt = clock.now();
  const outcome = await site.apply(plan, wrap).catch((error) => toDrError(error));
  return { site, outcome, calls, tookMs: clock.now() - startedAt };
}

test.each([{}, { appendFirst: true }])('a restore outlasts a restart at any call (%o)', async (order) => {
  const { calls } = await restoreWithOutage({ call: Infinity, ...order });
  expect(calls).toBeGreaterThan(10);
  for (let call = 2; call <= calls; call += 1) {
    const { site, outcome } = await restoreWithOutage({ call, awayMs: call % 2 ? 2_000 : 45_000, ...order });
    expect(outcome, `call ${call}`).toMatchObject({ exit: 0 });
    expect((await texts(site.log())).join('')).toBe('abcdefg');
  }
});

test('a MetaStore that is down from the start is reported at once', async () => {
  const { outcome, tookMs } = await restoreWithOutage({ call: 1, awayMs: Infinity });
  expect(outcome.code).toBe('E_METASTORE_UNAVAILABLE');
  expect(tookMs).toBeLessThan(500);
});

test('a restore waits only once for a lost MetaStore, and promises no appends', async () => {
  const { site, outcome, tookMs } = await restoreWithOutage({ call: 10, awayMs: Infinity });
  expect(outcome.code).toBe('E_METASTORE_UNAVAILABLE');
  expect(outcome.hint).not.toContain('Appends continue');
  expect(tookMs).toBeLessThan(90_000);
  expect(site.world.warnings.filter((text) => text.includes('MetaStore is unreachable'))).toHaveLength(1);
  expect(await site.restore()).toBe('abcdefg');
});
