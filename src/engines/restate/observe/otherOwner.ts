import { refusal } from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';
import {
  adviseOnMixedUp,
  describeOtherOwner,
  findOtherOwner,
  listMixedUp,
} from '../../../core/restate/nodes/storeInUse.ts';
import { findForeignLogs, findUnconfirmed } from '../../../core/restate/rebuild/foreignCaches.ts';
import { areRelated, listUnrelated } from '../../../core/restate/rebuild/foreignDeployments.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { CHAINS, type NodesConfiguration, SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import type { RestateCluster } from '../cluster.ts';
import type { ExpectedOwner, RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodeSet } from '../format/decode.ts';
import { listDeployments } from '../format/services.ts';
import { mergeNewest } from '../registers/cached.ts';
import { orUnreadable, readNewestRegisters } from './backedUp.ts';
import { cachedNodes } from './identity.ts';
import { readLoggedDeployments } from './loggedRegisters.ts';
import { logletsIn, logServersIn, observeLoglets } from './observeLogs.ts';

/** Applies `findOtherOwner` to the nodes configuration in the store. */
export function readOtherOwner(
  stored: RegisterValue | undefined,
  observed: readonly NodeEvidence[],
  expected: ExpectedOwner,
  distrustsName = false,
): NodesConfiguration | undefined {
  const cached = observed.flatMap((node) => cachedNodes(node) ?? []);
  const isNameEnough = !distrustsName || listAnswered(observed).length > 0;
  return findOtherOwner(decodedOrUndefined(stored, decodeNodes), cached, expected, isNameEnough);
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

export interface DeploymentsInDoubt {
  readonly current: RegisterValue;
  /** The newest version that is known to be this cluster's. */
  readonly own: RegisterValue | undefined;
  /** Has the partitions and their chains. */
  readonly set: FoundSet;
  readonly logServers: readonly string[];
}

/** Returns the addresses of the `current` deployments, unless a backup or the logs link them to this cluster. */
export async function readUnrelated(
  cluster: RestateCluster,
  { current, own, set, logServers }: DeploymentsInDoubt,
): Promise<string[] | undefined> {
  const decode = (value: RegisterValue) => ({
    version: value.version,
    deployments: listDeployments(value) ?? [],
  });
  const [earlier, later] = [own && decode(own), decode(current)];
  const known = earlier?.deployments.length ? earlier : undefined;
  // A node replaces its deployments only with a later version.
  if (later.deployments.length === 0 || (known ? areRelated(known, later) : later.version === 1))
    return undefined;
  return listUnrelated(await readLoggedDeployments(cluster, logServers, set), { own: known, current: later });
}

/** Applies `readUnrelated` to the deployments that only the nodes' caches have. */
export async function readUnrelatedInCaches(
  cluster: RestateCluster,
  sets: readonly FoundSet[],
  logServers: readonly string[],
): Promise<string[] | undefined> {
  const { cached, own } = findUnconfirmed(SCHEMA, sets) ?? {};
  if (cached === undefined) return undefined;
  return await readUnrelated(cluster, {
    current: cached.value,
    own: own?.value,
    set: cached.set,
    logServers,
  });
}

/**
 * Keeps the caches from replacing the backup with which a rebuild compares them. Doubtful deployments stay as the backup
 * has them, and the chains or partitions of another cluster are refused.
 */
export async function withoutForeignRegisters(
  cluster: RestateCluster,
  caches: RegisterSet,
  backup: FoundSet | undefined,
): Promise<RegisterSet> {
  const sets = listOf(decodeSet('cache', 'the nodes’ caches', caches).set, backup);
  const logServers = logServersIn(await cluster.observe());
  const running = findUnconfirmed(CHAINS, sets) && {
    replicas: (await cluster.replicas()) ?? [],
    sequencers: (await cluster.sequencers()) ?? [],
    stored: await observeLoglets(cluster, logServers, { known: logletsIn(sets), isWhole: false }),
  };
  const [problem] = findForeignLogs({ sets, stored: new Map(), ...running });
  if (problem !== undefined)
    throw refusal('E_WRONG_CLUSTER', { message: problem.message, hint: 'Run `vlog-dr assess`.' });
  if ((await readUnrelatedInCaches(cluster, sets, logServers)) === undefined) return caches;
  const own = new Map(caches);
  const backedUp = backup?.registers.get(SCHEMA);
  if (backedUp === undefined) own.delete(SCHEMA);
  else own.set(SCHEMA, backedUp);
  return own;
}
