import { formatTime } from '../../../core/moment.ts';
import type { ObjectProblem } from '../../../repository/checks/problem.ts';
import type { Repository } from '../../../repository/repository.ts';
import { originKey, readUnverifiedOrigin } from '../../../repository/restate/bases/origins.ts';
import { findArchiveEnd, toUntrusted } from '../../../repository/restate/records/archiveEnd.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { toArray } from '../../../system/concurrency.ts';
import { type RestateConnection, requireBackups } from '../connection.ts';
import type { Restorable } from './cut.ts';
import { listOwnLineage } from './lineage/findBranch.ts';
import { type Damage, describeDamage } from './source.ts';

/**
 * Finds the evidence that the repository has, or had, a moment between the one that was found and the wanted one.
 * Such a moment is unreadable rather than absent, so the operator must ask for the earlier time explicitly.
 */
export async function findLaterMoments(
  connection: RestateConnection,
  wanted: number,
  found: Restorable | undefined,
): Promise<Damage[]> {
  const { repository } = requireBackups(connection).backups;
  const foundAt = found?.cut.at ?? 0;
  const evidence: ObjectProblem[] = [];
  const searched: bigint[] = [];
  for await (const { fingerprint, since } of listOwnLineage(connection)) {
    const isSource = fingerprint === found?.source.bases.fingerprint;
    if (since > wanted && !isSource) continue;
    searched.push(fingerprint);
    const archive = new RecordArchive(repository, fingerprint);
    const { history, beyond } = await findArchiveEnd(archive);
    const until = history?.completeUntil ?? 0;
    if (until < wanted) evidence.push(...beyond);
    const isUsed = isSource && history?.number === found.source.archive?.history.number;
    // Only the nodes' clocks can be compared with the moment of another history.
    if (wanted === Infinity && history?.clockEpoch !== undefined && !isUsed && until > foundAt) {
      const problem = `Its records reach ${formatTime(until)}, but it has no usable base.`;
      evidence.push({ key: archive.keys(history.number).prefix, state: 'missing', problem });
    }
    if (isSource) break;
  }
  if (found !== undefined)
    evidence.push(...(await findUntrustedReplacements(repository, searched, { from: foundAt, to: wanted })));
  return evidence.map(describeDamage);
}

/** Finds the clusters with untrusted backups that claim to have replaced one of these clusters within a time range. */
async function findUntrustedReplacements(
  repository: Repository,
  clusters: readonly bigint[],
  { from, to }: { readonly from: number; readonly to: number },
): Promise<ObjectProblem[]> {
  if (repository.signed === undefined) return [];
  const keys = await toArray(repository.signed.listUntrusted('restate/'));
  const replacements: ObjectProblem[] = [];
  for (const fingerprint of new Set(keys.map((key) => BigInt(key.split('/')[1] ?? 0)))) {
    const origin = clusters.includes(fingerprint)
      ? undefined
      : await readUnverifiedOrigin(repository, fingerprint);
    if (origin === undefined || !clusters.includes(BigInt(origin.replaces))) continue;
    if (from <= origin.restoredAt && origin.restoredAt <= to)
      replacements.push(toUntrusted(originKey(fingerprint)));
  }
  return replacements;
}
