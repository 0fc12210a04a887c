import { type ChainFacts, chainPicture, type Picture } from '../../plans/picture/picture.ts';
import type { AssessedLog, Assessment } from './result.ts';

export function logPicture(log: AssessedLog, assessment: Assessment): Picture | undefined {
  return chainPicture({
    segments: log.segments.map((segment) => ({
      ...segment,
      holders: [...segment.responders, ...(segment.laterCopies ?? [])],
    })),
    trimPoint: log.trimPoint,
    tail: log.tail ?? undefined,
    isWritable: log.writable,
    lost: log.loss.lost,
    possiblyLost: log.loss.possiblyLost,
    backup: findBackup(log, assessment),
  });
}

/** A native log has its entries in the repository. A Restate log is covered by the snapshot of its partition. */
function findBackup({ logId, data }: AssessedLog, { partitions }: Assessment): ChainFacts['backup'] {
  if (data !== null) return { label: 'backup', upTo: data.upTo };
  const archived = partitions?.find(({ id }) => String(id) === logId)?.archivedLsn ?? null;
  return archived === null ? undefined : { label: 'snapshot', upTo: BigInt(archived) + 1n };
}
