import { canonicalJson } from '../../canonical.ts';
import { shellText } from '../../commandLine.ts';
import { newestCopy, newestTable } from '../sets.ts';
import { contradiction, NODES, type PartitionTable, type Problem } from '../values.ts';
import type { RebuiltLog } from './rebuiltLog.ts';
import type { SetEvidence } from './setEvidence.ts';

/**
 * The choices that Restate makes once, when a cluster is provisioned: its features and the key ranges of its
 * partitions. Both decide which partition owns a key, so a rebuild without a copy of the registers has to
 * reproduce them exactly.
 */

/**
 * Decides which partition owns the idempotency key of a call to a service. It is on by default since Restate
 * 1.7.
 */
export const IDEMPOTENT_SHARDING = 'controlled-idempotent-sharding';

/**
 * The fallback is the default of Restate 1.7, because clusters of earlier versions cannot be rebuilt without
 * a register.
 */
export function chooseFeatures({ stated, defaultFeatures }: SetEvidence): readonly string[] {
  return stated.features ?? defaultFeatures ?? [IDEMPOTENT_SHARDING];
}

export function formatFeatures(features: readonly string[]): string {
  return features.length === 0 ? 'none' : [...features].sort().join(',');
}

/** Keys are hashed to 64 bits. */
const KEYS = 1n << 64n;

/** Restate rounds each bound up, and refuses a partition's snapshots if the range differs by even one key. */
export function equalRanges(count: number): PartitionTable['partitions'] {
  const bound = (index: number): bigint => (BigInt(index) * KEYS + BigInt(count) - 1n) / BigInt(count);
  return Array.from({ length: count }, (_, id) => ({
    id,
    logId: id,
    from: bound(id),
    to: bound(id + 1) - 1n,
  }));
}

/**
 * Partitions are numbered from 0 without gaps, so the highest number that is seen anywhere gives their count.
 */
export function countPartitions({ markers }: SetEvidence, logs: readonly RebuiltLog[]): number {
  const ids = [
    ...logs.map(({ logId }) => logId),
    ...markers.flatMap(({ marker }) => marker.partitions ?? []),
  ];
  return ids.reduce((count, id) => Math.max(count, id + 1), 0);
}

/** `--features` and `--partitions` replace a guess. They never override evidence. */
export function findContradictedFlags(evidence: SetEvidence, logs: readonly RebuiltLog[]): Problem[] {
  const { features, partitions } = evidence.stated;
  const nodes = newestCopy(NODES, evidence.sets)?.set;
  const table = newestTable(evidence.sets)?.set;
  const messages: string[] = [];
  const sorted = (names: readonly string[]): string => canonicalJson([...names].sort());
  if (features && nodes?.nodes && sorted(features) !== sorted(nodes.nodes.features))
    messages.push(
      `--features ${shellText([formatFeatures(features)])} contradicts ${nodes.name}, ` +
        `which has ${formatFeatures(nodes.nodes.features)}. Leave the flag out.`,
    );
  const offered = evidence.defaultFeatures ?? [IDEMPOTENT_SHARDING];
  const misspelled = nodes === undefined ? (features ?? []).filter((name) => !offered.includes(name)) : [];
  if (misspelled.length > 0)
    messages.push(
      `This Restate version has no feature ${misspelled.join(', ')}. It offers ${formatFeatures(offered)}.`,
    );
  if (partitions !== undefined) {
    const known = table?.table?.partitions.length;
    const seen = countPartitions(evidence, logs);
    if (known !== undefined && known !== partitions)
      messages.push(
        `--partitions ${shellText([String(partitions)])} contradicts ${table?.name}, which has ${known}. Leave the flag out.`,
      );
    if (known === undefined && partitions < seen)
      messages.push(
        `--partitions ${shellText([String(partitions)])} is too low: the nodes hold data of partition ${seen - 1}.`,
      );
  }
  return messages.map(contradiction);
}
