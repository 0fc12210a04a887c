import type { ChainEvidence, RepositoryEvidence } from '../../evidence.ts';
import type { LogletId, Position, ServerId } from '../../ids.ts';
import type { Chain } from '../chain.ts';
import type { NonWitness } from '../coverage.ts';
import { compareMoments } from '../generation.ts';
import { type Contradiction, foreseenAtSeal, inferTail, tailAcceptingLoss, tailAnswers } from '../tail.ts';
import {
  coverageAfter,
  isActiveOnQuorum,
  isDeadOnArrival,
  isIncomplete,
  isUnsealed,
  liveMembers,
  partialTails,
  respondersSeal,
  type UnseenSuccessor,
  unseenDecisions,
  unseenSuccessors,
  type Witnesses,
} from './candidates.ts';
import type { LogletInfo } from './logletInfo.ts';

/** The proof that the last loglet found is the last one that exists. */
type EndProof =
  /** A commit quorum is unsealed, so the loglet was never sealed and no successor can have been installed. */
  | { readonly kind: 'unsealed on a commit quorum' }
  /** Snapshots are required before activation, and this recovery occupies the slot of the next snapshot. */
  | { readonly kind: 'repository fence'; readonly notListed: readonly LogletId[] }
  /** The non-witnesses cannot host an admissible successor. */
  | { readonly kind: 'no host'; readonly nonWitnesses: readonly NonWitness[] }
  /** There is no proof, and a successor may exist. */
  | {
      readonly kind: 'none';
      readonly nonWitnesses: readonly NonWitness[];
      readonly undecided: readonly LogletInfo[];
      readonly beyond: readonly UnseenSuccessor[];
    };

export type LastLoglet =
  | { readonly state: 'active'; readonly activate: boolean }
  | {
      readonly state: 'sealed';
      readonly tail: Position;
      readonly committed: Position;
      readonly repairable: boolean;
      readonly contradiction?: Contradiction;
    }
  | {
      readonly state: 'unsealable';
      readonly wouldSettle: readonly (readonly ServerId[])[];
      /**
       * The largest local tail among the responders. The log continues from here if the operator accepts the
       * loss.
       */
      readonly tailAcceptingLoss: Position;
    };

export interface EndOfChain {
  readonly tip: LogletInfo;
  readonly last: LastLoglet;
  readonly proof: EndProof;
  /** Loglets after the tip that were provisioned or installed, but never accepted an entry. */
  readonly dropped: readonly LogletInfo[];
  /**
   * The evidence that the required repository is not the one that was in use until the end, and therefore
   * proves nothing.
   */
  readonly staleRepository?: string;
}

interface EndInput extends Witnesses {
  readonly candidates: readonly LogletInfo[];
  readonly repository: RepositoryEvidence | undefined;
}

/** Determines where the chain ends and what proves it, trying the rules of protocol §5 in order. */
export function endOfChain(input: EndInput): EndOfChain | undefined {
  const tip = input.path.at(-1);
  if (tip === undefined) return undefined;
  // A loglet that is open on a commit quorum can have a successor only after an accepted loss. Such a
  // candidate must be decided.
  if (isUnsealed(tip) && input.candidates.length === 0) {
    const activate = !isActive(tip);
    const proof: EndProof = { kind: 'unsealed on a commit quorum' };
    return { tip, last: { state: 'active', activate }, proof, dropped: [] };
  }
  const listed = endByRepository(input);
  return 'tip' in listed ? listed : { ...endByCoverage(input, tip), ...listed };
}

function isActive(info: LogletInfo): boolean {
  // Every member that answers must accept appends, or the log would run degraded until the next
  // reconfiguration.
  return liveMembers(info).every(({ state }) => state.activatedAt !== undefined) && isActiveOnQuorum(info);
}

/**
 * Under `required`, a loglet that the repository does not list was never activated, and cannot be activated
 * once this recovery occupies the slot of its snapshot. The chain therefore ends with the newest snapshot,
 * whichever servers are unreachable, provided that the repository is the one that was in use until the end.
 */
function endByRepository(input: EndInput): EndOfChain | { readonly staleRepository?: string } {
  const newest = newestSnapshot(input.chains);
  const { repository } = input;
  if (newest === undefined || repository === undefined || !repository.canFence) return {};
  const { snapshots, segments } = newest;
  if (snapshots.mode !== 'required' || snapshots.repositoryId !== repository.repositoryId) return {};
  const index = input.path.findIndex((info) => info.logletId === segments.at(-1)?.logletId);
  const tip = input.path[index];
  if (tip === undefined) return {};
  const beyond = input.path.slice(index + 1);
  const staleRepository = whyStale(input, newest, beyond);
  if (staleRepository !== undefined) return { staleRepository };
  const dropped = [...beyond, ...input.candidates];
  const proof: EndProof = { kind: 'repository fence', notListed: dropped.map((info) => info.logletId) };
  return { tip, last: sealedState(tip), proof, dropped };
}

export function newestSnapshot(chains: readonly ChainEvidence[]) {
  return chains
    .filter((evidence) => evidence.source === 'snapshot')
    .map((evidence) => evidence.chain)
    .sort(compareMoments)
    .at(-1);
}

function endByCoverage(input: EndInput, tip: LogletInfo): EndOfChain {
  const { nonWitnesses, canHost } = coverageAfter(tip, input);
  const whole = input.candidates.filter((candidate) => !isIncomplete(candidate, input));
  const undecided = whole.filter((candidate) => !isDeadOnArrival(candidate));
  const dropped = input.candidates.filter((candidate) => !undecided.includes(candidate));
  const beyond = [...unseenDecisions(input), ...unseenSuccessors(whole.filter(isDeadOnArrival), input)];
  const proof: EndProof =
    canHost || undecided.length > 0 || beyond.length > 0
      ? { kind: 'none', nonWitnesses: canHost ? nonWitnesses : [], undecided, beyond }
      : { kind: 'no host', nonWitnesses };
  return { tip, last: sealedState(tip), proof, dropped };
}

/** Predicts the result of sealing the tip on all responders. */
function sealedState(tip: LogletInfo): LastLoglet {
  const answers = tailAnswers(liveMembers(tip));
  if (tip.durability === undefined) {
    // Only a close record names the loglet, so its policy is unknown until one of its servers answers.
    const wouldSettle = tip.nodeset.map((member) => [member.serverId]);
    return { state: 'unsealable', wouldSettle, tailAcceptingLoss: tip.start };
  }
  const loglet = { ...tip, durability: tip.durability };
  const inferred = inferTail(loglet, foreseenAtSeal(answers));
  if (inferred.kind === 'unsealable') {
    return {
      state: 'unsealable',
      wouldSettle: inferred.wouldSettle,
      tailAcceptingLoss: tailAcceptingLoss(loglet, answers, partialTails(tip)),
    };
  }
  const { tail, committed, repairable, contradiction } = inferred;
  return { state: 'sealed', tail, committed, repairable, ...(contradiction && { contradiction }) };
}

/**
 * Returns evidence that the repository has lost data, or is an older copy of the repository that was last in
 * use. A loglet's absence from such a repository proves nothing. No probe can detect a stale repository, so
 * `undefined` means only that no evidence contradicts this one. `beyond` lists the loglets that were
 * installed after the last one in `newest`, the repository's newest snapshot of the log.
 */
export function whyStale(
  { repository, chains, latestGeneration }: Omit<EndInput, 'candidates'>,
  newest: Chain,
  beyond: readonly LogletInfo[],
): string | undefined {
  const unlisted = beyond.find(mustBeListed);
  if (unlisted !== undefined)
    return `it does not list loglet ${unlisted.logletId}, which came after its newest snapshot`;
  const known = Math.max(repository?.greatestClaim?.number ?? 1, newest.generation.number);
  const reported = chains
    .filter(({ source }) => source !== 'snapshot')
    .map(({ chain }) => chain.generation.number)
    .reduce((most, one) => Math.max(most, one), latestGeneration);
  return reported > known ? `it does not record the recovery that followed generation ${known}` : undefined;
}

/**
 * Whether the repository must list this loglet. Under `required`, a loglet is listed before it is activated
 * and before its successor is provisioned. The exception is a loglet that only a chain names: if the
 * responders show that it was never activated, it may still have been waiting for its snapshot.
 */
function mustBeListed(info: LogletInfo): boolean {
  return (
    wasActivated(info) || info.installed.some(({ kind }) => kind === 'extended by') || !respondersSeal(info)
  );
}

function wasActivated(info: LogletInfo): boolean {
  return info.installed.some(({ kind }) =>
    ['activated', 'entries', 'closed', 'named by a close record'].includes(kind),
  );
}
