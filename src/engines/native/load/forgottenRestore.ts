import { ignorePortError, refusal } from '../../../core/errors.ts';
import { type ForgottenRestore, lacksLogs } from '../../../core/findings/native/checks/restores.ts';
import { formatTime } from '../../../core/moment.ts';
import { isRestoredFrom } from '../../../core/restorePoint.ts';
import { logsText } from '../../../core/text.ts';
import { readRestoreState } from '../../../log/restoreState.ts';
import { listRecords, readOrigin } from '../../../repository/native/origins.ts';
import { unlessSigned } from '../../../repository/signed/keyless.ts';
import type { Cluster } from '../cluster.ts';
import { readAllRegisters } from '../observe/observePoint.ts';

/**
 * Finds an unfinished restore that only the repository records, because the MetaStore was lost while it ran
 * (protocol §10). Throws `PortError`.
 */
export async function findForgottenRestore(cluster: Cluster): Promise<ForgottenRestore | undefined> {
  const { archive, clusterId } = cluster;
  if (archive === undefined) return undefined;
  const [newest] = await unlessSigned(listRecords(archive.repository, clusterId));
  if (newest?.kind !== 'begun' || (await readRestoreState(cluster)) !== undefined) return undefined;
  const origin = await readOrigin(archive.repository, clusterId);
  if (origin === undefined) return undefined;
  const { point } = origin;
  const registers = await readAllRegisters(cluster);
  const logIds = origin.logs.map(({ logId }) => logId);
  const missing = logIds.filter((logId) => registers.get(logId) === undefined);
  const recreated = logIds.filter((logId) => {
    const first = registers.get(logId)?.segments[0];
    return first?.index === 0 && !isRestoredFrom(point.id, logId, first.logletId);
  });
  return { point, missing, recreated };
}

/** Throws `E_RESTORING` if such a restore has not opened every log. The caller reports a repository or a MetaStore that fails. */
export async function assertNoForgottenRestore(cluster: Cluster): Promise<void> {
  const restore = await ignorePortError(() => findForgottenRestore(cluster));
  if (!lacksLogs(restore)) return;
  const { point, missing, recreated } = restore;
  throw refusal('E_RESTORING', {
    message:
      `The repository records an unfinished restore of this cluster to ${formatTime(point.at)}. ` +
      `The MetaStore has no restored chain of ${logsText([...missing, ...recreated])}.`,
    context: { point: point.id, at: point.at },
  });
}
