import type { IncomingMessage } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { DAY_MS } from '../../src/core/quantities.ts';
import { BIN } from '../../src/system/machine.ts';
import { CliSandbox } from '../support/cli.ts';
import { describeWith } from '../support/programs.ts';
import { realClock } from '../support/realClock.ts';
import { eventually } from '../support/restate.ts';
import type { FaultProxy } from '../support/s3/faultProxy.ts';
import { upRestateSites } from '../support/soak/restateSites.ts';
import { SoakStore } from '../support/soak/store.ts';
import { Watched } from '../support/soak/watched.ts';

/** One period of the archive's compaction. Hourly work is counted separately. */
const WINDOW_MS = Number(process.env.SOAK_MINUTES ?? 20) * 15_000;

type Counts = Record<'write' | 'list' | 'read' | 'delete', number>;

function classify({ method, url = '' }: IncomingMessage): keyof Counts {
  if (method === 'DELETE') return 'delete';
  if (method === 'PUT' || method === 'POST') return 'write';
  return url.includes('list-type=') ? 'list' : 'read';
}

/** Counts the requests through each gate while `act` runs, and multiplies them by `times`. */
async function count(gates: Record<string, FaultProxy>, act: () => Promise<unknown>, times = 1) {
  const counts: Record<string, Counts> = {};
  for (const [name, gate] of Object.entries(gates)) {
    const own = { write: 0, list: 0, read: 0, delete: 0 };
    counts[name] = own;
    gate.onRequest = (request) => {
      own[classify(request)] += times;
    };
  }
  await act();
  return structuredClone(counts);
}

function countPerDay(gates: Record<string, FaultProxy>, windowMs = WINDOW_MS) {
  return count(gates, () => realClock.sleep(windowMs), Math.round(DAY_MS / windowMs));
}

function watch(config: string, ...command: string[]): Watched {
  return new Watched(command[0], [BIN, ...command, '--json', '--config', config], process.env, () => {});
}

async function countNative(windowMs: number, ...flags: string[]) {
  const { gate, locate } = await (await SoakStore.start()).openGate();
  const { url, endpoint, region } = locate('dr');
  const sandbox = await CliSandbox.up(
    ...['--servers', '3', '--logs', '2', '--repo', url, '--repo-endpoint', endpoint, '--repo-region', region],
  );
  onTestFinished(() => sandbox.down());
  const follower = watch(sandbox.file('vlog-dr.yaml'), 'backup', '--follow', ...flags);
  await follower.start();
  await eventually('the backup', () => follower.latest('following') !== undefined);
  await realClock.sleep(10_000);
  const idle = await countPerDay({ gate }, windowMs);
  const load = sandbox.startLoad('1');
  const busy = await countPerDay({ gate }, windowMs).finally(() => load.stop());
  return { gate, sandbox, follower, idle, busy };
}

// These tests print the figures of docs/reference/object-stores.md.
describeWith('s3', 'the requests to the object store with the default options', () => {
  const options = { timeout: 2 * WINDOW_MS + 600_000 };

  test('an idle native cluster writes nothing', options, async () => {
    // With `--no-data`, the follower compacts nothing, so a shorter window is enough.
    const { gate, sandbox, follower, idle, busy } = await countNative(WINDOW_MS / 5, '--no-data');
    const reconfiguration = await count({ gate }, async () => {
      await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
      await realClock.sleep(2_000);
    });
    const point = await count({ gate }, () => sandbox.must(0, 'restore-point', 'create'));
    console.info(JSON.stringify({ idle, busy, reconfiguration, point }));
    expect(idle.gate).toMatchObject({ write: 0, delete: 0 });
    expect(reconfiguration.gate.write).toBeGreaterThan(0);
    expect(follower.raised).toEqual([]);
  });

  test('the archive of an idle native cluster writes little more than its moments', options, async () => {
    const { follower, idle, busy } = await countNative(WINDOW_MS, '--data');
    console.info(JSON.stringify({ idle, busy }));
    expect(idle.gate.write).toBeLessThan(DAY_MS / 3_000);
    expect(busy.gate.write).toBeGreaterThan(idle.gate.write);
    expect(follower.raised).toEqual([]);
  });

  test('an idle Restate cluster writes only its heartbeat', options, async () => {
    const { sandbox, standby, gates } = await upRestateSites();
    const follower = watch(sandbox.cli.file('vlog-dr.yaml'), 'backup', '--follow', '--data');
    await follower.start();
    await eventually('a base', () => follower.latest('base') !== undefined);
    await watch(standby.config, 'standby', 'follow').start();
    await standby.caughtUp();
    const idle = await countPerDay(gates);
    const load = sandbox.startLoad();
    const busy = await countPerDay(gates);
    await sandbox.stopLoad();
    await follower.kill(10_000);
    const point = await count(gates, () => sandbox.cli.must(0, 'restore-point', 'create'));
    console.info(JSON.stringify({ idle, busy, payments: load.acknowledged, point }));
    expect(idle.follower.write).toBeLessThan(DAY_MS / 4_000);
    expect(busy.follower.write).toBeGreaterThan(idle.follower.write);
    expect(idle.replicator.write).toBe(0);
    expect(follower.raised).toEqual([]);
  });
});
