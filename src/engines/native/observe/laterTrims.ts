import { union } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import { attempt, isPortError, reasonOf } from '../../../core/errors.ts';
import type { ChainEvidence, Observation } from '../../../core/evidence.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import { type Chain, findSegment, lastSegment } from '../../../core/native/chain.ts';
import { sameGeneration } from '../../../core/native/generation.ts';
import { viewWithBatches } from '../../../repository/native/moments/batchedEntries.ts';
import { documentRefs } from '../../../repository/native/snapshots/read.ts';
import type { BackedUpCluster, Cluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { toEvidence } from './inventories.ts';

type Backups = Pick<BackedUpCluster, 'snapshots' | 'archive'>;

/**
 * Adds the evidence with which a rebuild undoes the latest trims of a log that survives only in the repository.
 * An application trims after it has appended a checkpoint. If the backup lacks that checkpoint, the trimmed
 * entries are the only record of the application's state.
 */
export async function withTrimsUndone(
  { snapshots, archive }: Cluster,
  observation: Observation,
): Promise<Observation> {
  const { chains, backedUp } = observation;
  if (snapshots === undefined || archive === undefined || backedUp === undefined) return observation;
  const trimmed = chains.filter(({ source, chain }) => source === 'snapshot' && chain.trimPoint > 0n);
  if (trimmed.length === 0) return observation;
  const surviving = listSurvivingLogs(observation);
  const rejected = [...observation.rejected];
  let view: Promise<Backups['archive']> | undefined;
  const found = await eachLog(trimmed, async ({ chain }) => {
    if (surviving.has(chain.logId)) return [];
    const loglets = new Set(
      backedUp.flatMap(({ logId, logletId }) => (logId === chain.logId ? logletId : [])),
    );
    const undo = async () => {
      view ??= viewWithBatches(archive);
      return await undoTrims({ snapshots, archive: await view }, chain, loglets);
    };
    const undone = await attempt(undo);
    if (!isPortError(undone)) return undone ?? [];
    const problem =
      `${reasonOf(undone)} The latest trims of log ${chain.logId} are not undone, ` +
      'so a rebuild now may leave out entries that the repository holds.';
    rejected.push({ source: 'snapshot', name: archive.repository.url, problem });
    return [];
  });
  const undone = found.flat();
  if (undone.length === 0) return { ...observation, rejected };
  return {
    ...observation,
    rejected,
    chains: [...chains, ...undone.flatMap(({ earlier }) => earlier)],
    restorable: undone.map(({ logId, from }) => ({ logId, from })),
  };
}

function listSurvivingLogs({ registers, servers }: Observation): Set<LogId> {
  const logIds = new Set(registers.map(({ logId }) => logId));
  for (const { answer } of servers) {
    if (answer.kind !== 'answered') continue;
    for (const { descriptor } of answer.loglets) logIds.add(descriptor.logId);
    for (const { logId, trimPoint } of answer.trims) if (trimPoint > 0n) logIds.add(logId);
  }
  return logIds;
}

/**
 * Objects do not record when they were written. A trim is known to precede the last backup only if it precedes
 * the creation of the last backed-up loglet, so this goes back to that version of the chain.
 */
async function undoTrims({ snapshots, archive }: Backups, newest: Chain, backedUp: ReadonlySet<LogletId>) {
  if (backedUp.size === 0) return undefined;
  const { logId } = newest;
  const findBackedUp = ({ segments }: Chain) => segments.findLast(({ logletId }) => backedUp.has(logletId));
  const earlier: ChainEvidence[] = [];
  let oldest = newest;
  let last = findBackedUp(newest);
  for await (const found of snapshots.documents(logId, (await documentRefs(archive, logId)).toReversed())) {
    if (!('document' in found) || found.document.kind !== 'snapshot') continue;
    const { chain } = found.document;
    const [first] = oldest.segments;
    // A missing version may leave segments that no snapshot describes.
    const isConnected = first !== undefined && findSegment(chain, first.logletId) !== undefined;
    if (!isConnected || !sameGeneration(chain.generation, newest.generation)) break;
    if (last !== undefined && lastSegment(chain).index < last.index) break;
    if (chain.segments[0]?.logletId !== first.logletId) earlier.push(toEvidence(found.document));
    oldest = chain;
    last ??= findBackedUp(chain);
  }
  const from = await findFirstBackedUp(archive, oldest);
  return from !== undefined && from < newest.trimPoint ? { logId, from, earlier } : undefined;
}

async function findFirstBackedUp(
  archive: Backups['archive'],
  { logId, segments, trimPoint }: Chain,
): Promise<Position | undefined> {
  for (const { logletId } of segments) {
    const held = union(await archive.objects(logId, logletId)).find(({ to }) => to > trimPoint);
    if (held !== undefined) return largest(held.from, trimPoint);
  }
  return undefined;
}
