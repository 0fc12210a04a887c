import type { LogletId } from '../../../src/core/ids.ts';
import { type Chain, segmentAt } from '../../../src/core/native/chain.ts';
import type { World } from '../sim/world.ts';

/**
 * Marks the entries that were lost with forgotten loglets. These include the entries of such a loglet, and
 * any entries before its start that no sequencer had acknowledged. The unacknowledged entries were in the log
 * only because the reconfiguration that created the loglet kept them.
 */
export function forget(world: World, caches: Iterable<Chain>): void {
  const { oracle } = world;
  const gone = forgottenLoglets(world, caches);
  const bySequencer = new Set(oracle.acked.flatMap((one) => (one.logletId === undefined ? [] : one.payload)));
  for (const { logletId, payload } of oracle.acked)
    if (logletId !== undefined && gone.has(logletId)) oracle.forgotten.add(payload);
  const settled = [...oracle.acked, ...oracle.served].filter(({ payload }) => !bySequencer.has(payload));
  for (const { logId, position, payload } of settled) {
    const isGone = oracle.installed.some(({ chain }) => {
      const own = chain.logId === logId ? segmentAt(chain, position) : undefined;
      if (own === undefined || world.exists(own.logletId, position)) return false;
      return chain.segments.some(
        ({ index, logletId }) => gone.has(logletId) && [own.index, own.index + 1].includes(index),
      );
    });
    if (isGone) oracle.forgotten.add(payload);
  }
}

/**
 * Returns the loglets that were once in a register but are no longer named by any disk, available cache or
 * repository. Without them, no evidence can distinguish a restored old register from the latest one, so the
 * log continues from the old register.
 */
function forgottenLoglets(world: World, caches: Iterable<Chain>): Set<LogletId> {
  const { snapshots, repositoryGone } = world.scenario;
  if (snapshots.mode !== 'off' && !repositoryGone) return new Set();
  const named = new Set<LogletId>();
  for (const { segments } of caches) for (const { logletId } of segments) named.add(logletId);
  for (const { disk } of world.serverList()) {
    for (const { logletId, lineage } of disk.descriptors.values())
      for (const id of [logletId, ...lineage.map((one) => one.logletId)]) named.add(id);
    for (const { logletId, close } of disk.loglets.values())
      for (const id of [logletId, close?.successor.logletId]) if (id !== undefined) named.add(id);
  }
  return new Set([...world.oracle.loglets.keys()].filter((id) => !named.has(id)));
}
