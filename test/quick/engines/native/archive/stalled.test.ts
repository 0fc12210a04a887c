import { expect, test } from 'vitest';
import { HOUR_MS } from '../../../../../src/core/quantities.ts';
import { closeAbandonedPeriods } from '../../../../../src/repository/native/moments/prune.ts';
import { payloads } from '../../../../support/cluster.ts';
import { around } from '../../../../support/faults.ts';
import { archivedLog, runUntilMoment } from '../../../../support/nativeArchive.ts';

test('a batch is not hidden if its period was closed while its follower was stalled', async () => {
  const { archiveEntries, cluster, archive, readMoment } = await archivedLog();
  const { repository, clock } = cluster;
  const put = repository.putIfAbsent.bind(repository);
  repository.putIfAbsent = async (key, bytes) => {
    if (key.endsWith('.batch')) {
      repository.putIfAbsent = put;
      await clock.sleep(HOUR_MS);
      await closeAbandonedPeriods(archive, { now: clock.now() });
    }
    return await put(key, bytes);
  };
  await archiveEntries('a');
  expect(await readMoment()).toEqual({ 1: ['first', 'a'] });
});

/** Starts an archiver whose calls to the LogServers pass through the function that was given to `intercept`. */
async function withInterceptedCalls() {
  const world = await archivedLog();
  let lead = (_serverId: string, _name: string, call: () => unknown): unknown => call();
  const logServers = new Map(
    [...world.ops.logServers].map(([id, server]) => [
      id,
      around(server, (name, call) => lead(id, name, call)),
    ]),
  );
  const intercept = (next: typeof lead): void => {
    lead = next;
  };
  return { ...world, archiver: world.startArchiver({ logServers }), intercept };
}

test('discards a moment if one pause expired before another began', async () => {
  const { archiver, intercept, append, createLog, readMoment, cluster, last } = await withInterceptedCalls();
  const effects = await createLog('effects');
  const { chain } = await effects.reconfigure({ exclude: [last.sequencer.serverId] });
  await runUntilMoment(archiver);
  await append('cause 1');
  await effects.append(payloads('effect 1'));
  intercept(async (serverId, name, call) => {
    if (name === 'pause' && serverId === chain.segments.at(-1).sequencer.serverId) {
      await cluster.clock.sleep(2_000);
      await append('cause 2');
      await effects.append(payloads('effect 2'));
    }
    return await call();
  });
  await archiver.runRound({ isLast: true });
  expect(await readMoment()).toEqual({ 1: ['first'], effects: [] });
  intercept((_serverId, _name, call) => call());
  await runUntilMoment(archiver);
  expect(await readMoment()).toEqual({
    1: ['first', 'cause 1', 'cause 2'],
    effects: ['effect 1', 'effect 2'],
  });
});

test('does not date an entry that was appended during a slow poll at the start of that poll', async () => {
  const { archiver, intercept, append, readMoment, cluster } = await withInterceptedCalls();
  await runUntilMoment(archiver);
  const at = cluster.clock.now() + 1_000;
  const appended = cluster.clock.sleep(3_000).then(() => append('mistake'));
  intercept((_, name, call) => (name === 'tails' ? appended.then(call) : call()));
  await archiver.runRound();
  await runUntilMoment(archiver);
  expect([await readMoment({ at }), await readMoment()]).toEqual([
    { 1: ['first'] },
    { 1: ['first', 'mistake'] },
  ]);
});
