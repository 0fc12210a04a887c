import { largest } from '../../compare.ts';
import type { ChainEvidence, Observation, ObservedServer } from '../../evidence.ts';
import { type Chain, registerState } from '../../native/chain.ts';
import {
  compareGenerations,
  describeGeneration,
  greatestGeneration,
  sameGeneration,
} from '../../native/generation.ts';
import type { LogletState } from '../../native/logletState.ts';
import type { LogletInfo } from '../../native/reconstruct/logletInfo.ts';
import type { Reconstruction } from '../../native/reconstruct/reconstruct.ts';
import { listTrims } from '../../native/reconstruct/trim.ts';
import { isTrimmedAhead } from '../../native/siblingCheck.ts';

interface OutdatedRegister {
  /**
   * `locked out`: servers accept changes only from a later recovery, even if this register holds the newest
   * chain.
   */
  readonly how: 'older' | 'locked out';
  /** Full sentences that give the evidence and its consequences. */
  readonly message: string;
}

/**
 * Returns the evidence that a register is outdated and must not be built on, or `undefined` if there is none.
 * This is the only comparison of a register with all available evidence: `assess` reports the result, a
 * rebuild fixes it, and any command that would change the log through this register stops because of it.
 */
export function outdated(
  register: Chain,
  { servers, chains }: Pick<Observation, 'servers' | 'chains'>,
  { branching, chain }: Pick<Reconstruction, 'branching' | 'chain'>,
): OutdatedRegister | undefined {
  // Check for a lockout first. An old control plane that survived a recovery finds its own register locked
  // out, and must not take the cluster back.
  const locked = lockedOut(register, servers);
  if (locked !== undefined) return locked;
  const newer =
    installedAfter(register, branching.path) ??
    remembered(register, chains, branching.forks.length > 0) ??
    trimmedAfter(register, servers);
  if (newer === undefined) return chain && lacksBeginning(register, chain);
  const message =
    `The register of log ${register.logId} holds version ${register.version}, but ${newer}. The register ` +
    'may have been restored from an old backup. A reconfiguration based on it would hide entries.';
  return { how: 'older', message };
}

/**
 * Whether nothing in the observation differs from the register: every copy belongs to one of its segments,
 * and is linked to the same neighbours. Unlike `outdated`, this needs no reconstruction, and so no copies of
 * the settled loglets. `false` does not mean that the register is outdated.
 */
export function agreesWithEvidence(register: Chain, { servers, chains }: Observation): boolean {
  const { segments, trimPoint, generation } = register;
  const isContinued = ({ chain }: ChainEvidence): boolean =>
    sameGeneration(chain.generation, generation) &&
    ['same', 'newer'].includes(registerState(register, chain));
  const hasOnlyListed = ({ answer }: ObservedServer): boolean =>
    answer.kind !== 'answered' ||
    (answer.damaged.length === 0 && answer.loglets.every((state) => isListed(register, state)));
  return (
    (segments[0]?.start ?? 0n) <= trimPoint &&
    lockedOut(register, servers) === undefined &&
    trimmedAfter(register, servers) === undefined &&
    chains.every(isContinued) &&
    servers.every(hasOnlyListed)
  );
}

function isListed({ segments }: Chain, { descriptor, close }: LogletState): boolean {
  const at = descriptor.index - (segments[0]?.index ?? 0);
  const [previous, own, next] = [segments[at - 1], segments[at], segments[at + 1]];
  return (
    own?.logletId === descriptor.logletId &&
    (previous === undefined || previous.logletId === descriptor.lineage[0]?.logletId) &&
    (close === undefined || (close.successor.logletId === next?.logletId && close.end === own.end))
  );
}

/**
 * Detects a chain whose first segments a recovery did not find, although servers that have since returned
 * know them.
 */
function lacksBeginning(
  { logId, segments }: Chain,
  found: Pick<Chain, 'segments' | 'trimPoint'>,
): OutdatedRegister | undefined {
  const begins = segments[0]?.start ?? 0n;
  const from = largest(found.segments[0]?.start ?? begins, found.trimPoint);
  if (from >= begins) return undefined;
  const message =
    `The register of log ${logId} begins at position ${begins}, but earlier segments from position ` +
    `${from} have been found. They cannot be read until the register is rebuilt.`;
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

/**
 * A trim updates the register before any store, so a store is never ahead of a current register. If the log
 * continued below such a trim point, a rebuild would take its new entries for trimmed ones.
 */
function trimmedAfter(register: Chain, servers: Observation['servers']): string | undefined {
  const ahead = listTrims(register.logId, { servers, chains: [] }).find((trim) =>
    isTrimmedAhead(trim, register),
  );
  return (
    ahead &&
    `it is trimmed to ${register.trimPoint}, and ${ahead.by} has recorded a trim to ${ahead.trimPoint}`
  );
}

/**
 * Whether the stores show that the loglet was installed. A chain that lists the loglet does not count here,
 * because chains are compared separately, as a whole and by version.
 */
function isMarkedInstalled(info: LogletInfo): boolean {
  return info.installed.some(({ kind }) => kind !== 'listed');
}

/**
 * Every saved chain was first read from the register. If the register's chain does not continue a saved
 * chain, the register has lost a value that it once held.
 */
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
    // A fork is reported by its own finding.
    if (state === 'diverged' && !isForked)
      return `does not continue version ${chain.version}, which ${who} has`;
  }
  return undefined;
}

/**
 * Detects that a recovery fenced the servers but did not reach this register, or that an older register was
 * restored afterwards.
 */
function lockedOut(
  { logId, generation }: Chain,
  servers: Observation['servers'],
): OutdatedRegister | undefined {
  const later = servers.flatMap(({ serverId, answer }) => {
    if (answer.kind !== 'answered' || answer.offline || answer.status.generation === undefined) return [];
    const held = answer.status.generation;
    return compareGenerations(held, generation) > 0 ? [{ serverId, held }] : [];
  });
  const greatest = greatestGeneration(later.map(({ held }) => held));
  if (greatest === undefined) return undefined;
  const who = later.map(({ serverId }) => serverId).join(', ');
  const message =
    `The register of log ${logId} is in generation ${describeGeneration(generation)}, ` +
    `but a later recovery raised ${who} to generation ${describeGeneration(greatest)}. ` +
    'These servers refuse every change that is based on this register, but not appends. ' +
    'If that recovery wrote to another MetaStore, use that one. Otherwise, rebuild this register.';
  return { how: 'locked out', message };
}
