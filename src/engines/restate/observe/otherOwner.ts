import { refusal } from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import {
  adviseOnMixedUp,
  describeOtherOwner,
  findOtherOwner,
  listMixedUp,
} from '../../../core/restate/nodes/storeInUse.ts';
import {
  findCachedAfterBackup,
  findForeignLogs,
  listUnrelated,
} from '../../../core/restate/rebuild/foreignCaches.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { type NodesConfiguration, SCHEMA } from '../../../core/restate/values.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { ExpectedOwner, RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodeSet } from '../format/decode.ts';
import { listDeployments } from '../format/services.ts';
import { mergeNewest } from '../registers/cached.ts';
import { orUnreadable, readNewestRegisters } from './backedUp.ts';
import { cachedNodes } from './identity.ts';

/** Applies `findOtherOwner` to the nodes configuration in the store. */
export function readOtherOwner(
  stored: RegisterValue | undefined,
  observed: readonly NodeEvidence[],
  expected: ExpectedOwner,
): NodesConfiguration | undefined {
  const cached = observed.flatMap((node) => cachedNodes(node) ?? []);
  return findOtherOwner(decodedOrUndefined(stored, decodeNodes), cached, expected);
}

export function assertOwnStore(...[stored, observed, expected]: Parameters<typeof readOtherOwner>): void {
  const other = readOtherOwner(stored, observed, expected);
  if (other === undefined) return;
  throw refusal('E_WRONG_CLUSTER', {
    message: describeOtherOwner(other, expected.name),
    hint: 'Run `vlog-dr assess`, which explains how to get the store back.',
  });
}

/** Names the cluster that has taken the store, and says what that has done to the running nodes. */
export async function describeTakenStore(
  { name, backups, fingerprint }: RestateContext,
  { owner, registers }: { readonly owner: NodesConfiguration; readonly registers: RegisterSet },
  observed: readonly NodeEvidence[],
): Promise<string> {
  const { value: backup } = await orUnreadable(async () =>
    backups && fingerprint !== undefined ? await readNewestRegisters(backups, fingerprint) : undefined,
  );
  const cached = mergeNewest(listAnswered(observed).map(({ caches }) => caches));
  const mixedUp = listMixedUp(registers, { cached, backedUp: backup?.registers });
  return `${describeOtherOwner(owner, name)} ${adviseOnMixedUp(mixedUp)}`;
}

/** Applies `listUnrelated` to the deployments that the nodes have cached. */
export function readUnrelatedDeployments(sets: readonly FoundSet[]): string[] | undefined {
  const pair = findCachedAfterBackup(SCHEMA, sets);
  const [backedUp, cached] = [pair?.backedUp, pair?.cached].map((set) => set?.registers.get(SCHEMA));
  return backedUp && cached && listUnrelated(listDeployments(backedUp), listDeployments(cached));
}

/**
 * Keeps the caches from replacing the backup with which a rebuild compares them. Doubtful deployments stay as the backup
 * has them, and the chains or partitions of another cluster are refused.
 */
export async function withoutForeignRegisters(
  backups: SetBackups,
  fingerprint: bigint,
  caches: RegisterSet,
): Promise<RegisterSet> {
  const backup = await readNewestRegisters(backups, fingerprint);
  if (backup === undefined) return caches;
  const sets = [decodeSet('cache', 'the nodes’ caches', caches).set, backup];
  const [problem] = findForeignLogs(sets);
  if (problem !== undefined) throw refusal('E_WRONG_CLUSTER', { message: problem.message });
  const own = readUnrelatedDeployments(sets) && backup.registers.get(SCHEMA);
  return own ? new Map([...caches, [SCHEMA, own]]) : caches;
}
