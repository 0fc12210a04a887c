import { expect, test, vi } from 'vitest';
import type { RestateConnection } from '../../../../src/engines/connection.ts';
import { resumeLogs } from '../../../../src/engines/restate/backup/barrier.ts';
import type { Standby } from '../../../../src/engines/restate/standby/context.ts';
import { stopProduction } from '../../../../src/engines/restate/standby/stopProduction.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

vi.mock('../../../../src/engines/restate/backup/barrier.ts', () => ({
  everyNodeHeard: vi.fn(),
  releaseLeftBehind: vi.fn(),
  resumeLogs: vi.fn(),
}));
vi.mock('../../../../src/engines/restate/standby/switchoverMark.ts', () => ({ writeMark: vi.fn() }));
vi.mock('../../../../src/engines/restate/standby/state.ts', () => ({
  RETRYING: { attempts: 1, everyMs: 0 },
  readRegister: async () => ({ logs: new Map([[0, [{ kind: 'sealed', base: 5n }]]]) }),
  requireState: async () => ({ phase: 'following' }),
}));
// The repository does not answer the first read of the history.
vi.mock('../../../../src/engines/restate/standby/replicator.ts', () => ({
  openHistory: () => new Promise(() => {}),
}));

test('a switchover resumes production if the repository holds up the handover', async () => {
  const clock = new VirtualClock();
  const cluster = { setReplication: async () => {}, seal: async () => {} };
  const site = { cluster, clock, reporter: silentReporter, config: { file: 'vlog-dr.yaml' } };
  const guard = { signal: new AbortController().signal, startWatchdog: async () => undefined };
  const startedAt = clock.now();
  const stopping = stopProduction(site as unknown as Standby, site as unknown as RestateConnection, guard);
  await expect(stopping).rejects.toMatchObject({ code: 'E_STANDBY' });
  expect(resumeLogs).toHaveBeenCalledOnce();
  expect(clock.now() - startedAt).toBe(120_000);
});
