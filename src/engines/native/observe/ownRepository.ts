import { type Effect, isFailure, NOTHING_WRITTEN } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { type Descriptor, isStandIn } from '../../../core/native/descriptor.ts';
import { isTooOld } from '../../../log/http/versionCheck.ts';
import { wrongRepository } from '../../../repository/native/snapshots/read.ts';
import type { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../repository/repository.ts';
import { type Cluster, readRegisters } from '../cluster.ts';
import { readInventory } from './inventories.ts';

/** A log that activates a loglet only after this repository has listed it. */
interface Requirement {
  readonly logId: LogId;
  readonly repositoryId: string;
}

type Sources = Pick<Cluster, 'metaStore' | 'logServers' | 'clusterId'>;

/**
 * Returns the identity of the backup repository, and assigns one if it has none. It throws if a log requires
 * a different repository, because an empty one at that address would look like a log without a history.
 */
export async function ownRepository(snapshots: Snapshots, required: readonly Requirement[]): Promise<string> {
  const found = await snapshots.repositoryId();
  assertOwnRepository(snapshots.repository, found, required, NOTHING_WRITTEN);
  return found ?? (await snapshots.ensureRepositoryIdentity());
}

/** Throws if a log requires another id than `found`, which is `undefined` if the repository has none. */
export function assertOwnRepository(
  repository: Pick<Repository, 'url'>,
  found: string | undefined,
  required: readonly Requirement[],
  effect: Effect,
): void {
  const missed = required.find(({ repositoryId }) => repositoryId !== found);
  if (missed !== undefined) throw wrongRepository(repository, { ...missed, found }, effect);
}

/**
 * Returns the repositories that the registers require. If no register can be read, it uses the newest loglet
 * of each log. It is for callers that are about to create a repository and have not yet observed the cluster.
 */
export async function readRequirements(cluster: Sources): Promise<Requirement[]> {
  const registers = await readRegisters(cluster.metaStore).catch((error: unknown) => {
    if (isFailure(error) && !isTooOld(error)) return [];
    throw error;
  });
  if (registers.length > 0) return registers.flatMap(toRequirement);
  const newest = await newestDescriptors(cluster);
  return newest.flatMap(toRequirement);
}

/**
 * Returns the repository requirement, if any, that a register or a loglet imposes on the log's next loglet.
 */
export function toRequirement({ logId, snapshots }: Pick<Chain, 'logId' | 'snapshots'>): Requirement[] {
  const { mode, repositoryId } = snapshots;
  return mode === 'required' && repositoryId !== undefined ? [{ logId, repositoryId }] : [];
}

async function newestDescriptors({ clusterId, logServers }: Sources): Promise<Descriptor[]> {
  const answers = await Promise.all(
    [...logServers.values()].map((server) => readInventory(clusterId, () => server.inventory({}))),
  );
  const newest = new Map<LogId, Descriptor>();
  for (const answer of answers) {
    for (const { descriptor } of answer.kind === 'answered' ? answer.loglets : []) {
      if (isStandIn(descriptor)) continue;
      const known = newest.get(descriptor.logId);
      if (known === undefined || known.chainVersion < descriptor.chainVersion)
        newest.set(descriptor.logId, descriptor);
    }
  }
  return [...newest.values()];
}
