import { type Chain, registerState } from '../chain.ts';
import { largest } from '../compare.ts';
import type { ChainEvidence, Observation } from '../evidence.ts';
import { compareGenerations, describeGeneration, greatestGeneration } from '../generation.ts';
import type { LogletInfo } from '../reconstruct/logletInfo.ts';
import type { Reconstruction } from '../reconstruct/reconstruct.ts';

interface Outdated {
  /** `locked out`: servers take changes of a later recovery only, whether or not its value is the newest. */
  readonly how: 'older' | 'locked out';
  /** Whole sentences: what shows it, and what it means. */
  readonly message: string;
}

/**
 * What shows that nothing may be built on a register; `undefined` when nothing does. The one comparison with everything
 * at hand: `assess` reports it, a rebuild mends it, and whoever would change the log by this register stops for it.
 */
export function outdated(
  register: Chain,
  { servers, chains }: Pick<Observation, 'servers' | 'chains'>,
  { branching, chain }: Pick<Reconstruction, 'branching' | 'chain'>,
): Outdated | undefined {
  // First: an old control plane that is still alive sees its own register so, and must not take the cluster back.
  const locked = lockedOut(register, servers);
  if (locked !== undefined) return locked;
  const newer =
    installedAfter(register, branching.path) ?? remembered(register, chains, branching.forks.length > 0);
  if (newer === undefined) return chain && lacksBeginning(register, chain);
  const message = `The register of log ${register.logId} holds version ${register.version}, and ${newer}. It may be a restored old backup: what a reconfiguration builds on it would hide entries.`;
  return { how: 'older', message };
}

/** A recovery found nothing of the first segments. Servers that came back since know them. */
function lacksBeginning(
  { logId, segments }: Chain,
  found: Pick<Chain, 'segments' | 'trimPoint'>,
): Outdated | undefined {
  const begins = segments[0]?.start ?? 0n;
  const from = largest(found.segments[0]?.start ?? begins, found.trimPoint);
  if (from >= begins) return undefined;
  const message = `The register of log ${logId} begins at position ${begins}, and segments from position ${from} on have been found. Nobody can read them until the register is rebuilt. Appends go on.`;
  return { how: 'older', message };
}

function installedAfter(register: Chain, path: readonly LogletInfo[]): string | undefined {
  const listed = new Set(register.segments.map((segment) => segment.logletId));
  const top = register.segments.at(-1)?.index ?? 0;
  const later = path.find(
    (info) => info.index > top && !listed.has(info.logletId) && isMarkedInstalled(info),
  );
  return later && `loglet ${later.logletId}, segment ${later.index}, was installed after it`;
}

/** By a mark that stores carry. What chains list is compared as a whole, with its version. */
function isMarkedInstalled(info: LogletInfo): boolean {
  return info.installed.some(({ kind }) => kind !== 'listed');
}

/** Chains are read from the register before anybody keeps them: one that it does not continue was there once. */
function remembered(
  register: Chain,
  chains: readonly ChainEvidence[],
  isForked: boolean,
): string | undefined {
  for (const { source, name, chain } of chains) {
    if (source === 'register' || chain.logId !== register.logId) continue;
    const who = source === 'snapshot' ? 'the repository' : name;
    const state = registerState(register, chain);
    if (state === 'older') return `${who} has version ${chain.version} of it`;
    // Two sides of a fork are told as such.
    if (state === 'diverged' && !isForked)
      return `does not continue version ${chain.version}, which ${who} has`;
  }
  return undefined;
}

/** A recovery raised its fence and did not come to this register, or an older one was put back since. */
function lockedOut({ logId, generation }: Chain, servers: Observation['servers']): Outdated | undefined {
  const later = servers.flatMap(({ serverId, answer }) => {
    if (answer.kind !== 'answered' || answer.offline || answer.status.generation === undefined) return [];
    const held = answer.status.generation;
    return compareGenerations(held, generation) > 0 ? [{ serverId, held }] : [];
  });
  const greatest = greatestGeneration(later.map(({ held }) => held));
  if (greatest === undefined) return undefined;
  const who = later.map(({ serverId }) => serverId).join(', ');
  const message = `The register of log ${logId} is of generation ${describeGeneration(generation)}, and a later recovery raised generation ${describeGeneration(greatest)} on ${who}: they refuse every change that it decides. Appends go on. If that recovery filled another MetaStore, use that one; otherwise this register must be rebuilt.`;
  return { how: 'locked out', message };
}
