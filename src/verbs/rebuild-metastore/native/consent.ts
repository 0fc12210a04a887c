import { canHostSuccessor } from '../../../core/durability.ts';
import type { Observation, ObservedServer } from '../../../core/evidence.ts';
import { compareMoments } from '../../../core/generation.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import { listed } from '../../../core/logNames.ts';
import { storesNamed, storesRetired } from '../../../core/membership.ts';
import type { Consent } from '../../../core/reconstruct/consent.ts';
import type { EndOfChain } from '../../../core/reconstruct/end.ts';
import { type InstallEvidence, successorTerms } from '../../../core/reconstruct/logletInfo.ts';
import { chainsOf, once } from '../../../core/reconstruct/order.ts';
import type { Reconstruction } from '../../../core/reconstruct/reconstruct.ts';
import { joined, type SegmentVerdict } from '../../../core/reconstruct/segments.ts';
import { listOf, ranges, unsignedAssumption } from '../../../plans/text.ts';
import type { LogPlan, RebuildPlan } from './schema.ts';

/** The flags that an operator must give, each for its own risk; `--yes` implies none of them. */
export function consentNeeded(rebuilt: Reconstruction, observation: Observation): string[] {
  const kinds = new Set(rebuilt.problems.map((problem) => problem.kind));
  const needs: string[] = [];
  if (kinds.has('not sealable') || kinds.has('successor named, not found'))
    needs.push(`--accept-loss ${rebuilt.logId}`);
  // An operator who chose a side has already consented by naming it.
  const others = [...kinds].filter(
    (kind) => !['not sealable', 'successor named, not found', 'side chosen'].includes(kind),
  );
  if (others.length > 0) needs.push(`--accept-unproven ${rebuilt.logId}`);
  const ofLog = { unfenced: unfencedIn(observation), chains: chainsOf(observation, rebuilt.logId) };
  if (rebuilt.end !== undefined && oldControlPlaneCouldExtend(rebuilt.end, ofLog))
    needs.push('--old-metastore-destroyed');
  return needs;
}

/**
 * Returns the servers that the fence will not reach: unreachable ones, and stopped ones whose data directory was read.
 * A server whose stores are all retired is excluded, because it accepts no loglet from any control plane.
 */
const unfencedIn = once((observation: Observation): readonly ObservedServer[] => {
  const retired = storesRetired(observation);
  return observation.servers.filter(({ serverId, answer }) => {
    if (answer.kind !== 'silent' && !(answer.kind === 'answered' && answer.offline)) return false;
    const stores = [...storesNamed(observation, serverId)];
    return stores.length === 0 || !stores.every((store) => retired.has(store));
  });
});

/**
 * If the unfenced servers can host a successor and there is no repository fence, the old MetaStore could still extend
 * the old chain on them.
 */
function oldControlPlaneCouldExtend(
  end: EndOfChain,
  { unfenced, chains }: Pick<Observation, 'chains'> & { readonly unfenced: readonly ObservedServer[] },
): boolean {
  const { proof, tip, dropped } = end;
  if (proof.kind === 'unsealed on a commit quorum' || proof.kind === 'repository fence') return false;
  if (proof.kind === 'none' && (proof.undecided.length > 0 || proof.beyond.length > 0)) return true;
  // The old register may end in a loglet that we drop. The old control plane would extend that loglet under its own
  // rules.
  return [tip, ...dropped].some((info) => {
    const rules = successorTerms(info, chains)?.nextRules;
    return rules === undefined ? unfenced.length > 0 : canHostSuccessor(rules, unfenced);
  });
}

export function isGiven(flag: string, consent: Consent): boolean {
  const [name, log] = flag.split(' ');
  if (name === '--accept-loss') return consent.acceptLoss.has(log as LogId);
  if (name === '--accept-unproven') return consent.acceptUnproven.has(log as LogId);
  return consent.oldMetaStoreDestroyed;
}

/** Returns the consents that were given when the plan was made. */
export function readConsent(plan: RebuildPlan): Consent {
  return {
    acceptLoss: new Set(plan.consent.acceptLoss),
    acceptUnproven: new Set(plan.consent.acceptUnproven),
    oldMetaStoreDestroyed: plan.consent.oldMetaStoreDestroyed,
    repositoryDestroyed: plan.consent.repositoryDestroyed,
    ...(plan.consent.chosenSides && {
      chosenSides: new Map(plan.consent.chosenSides.map(({ logId, logletId }) => [logId, logletId])),
    }),
  };
}

export function describeServer({ serverId, answer }: ObservedServer): RebuildPlan['servers'][number] {
  switch (answer.kind) {
    case 'answered': {
      const { storeId, generation, retired } = answer.status;
      const state = answer.offline ? 'offline copy' : retired ? 'retired' : 'answered';
      return { id: serverId, state, storeId, ...(generation && { generation }) };
    }
    case 'silent':
      return { id: serverId, state: 'silent', detail: answer.detail };
    case 'unadmitted':
      return { id: serverId, state: 'not admitted', storeId: answer.status.storeId };
    case 'other cluster':
      return {
        id: serverId,
        state: 'other cluster',
        detail: `it belongs to cluster ${answer.status.clusterId}`,
      };
  }
}

/** Describes each segment for the plan, with its evidence as text. */
export function describeSegments(segments: readonly SegmentVerdict[]): LogPlan['segments'] {
  // Most segments of a log have the same responders and evidence lines, so each distinct value is stored only once.
  const lines = new Map<string, string>();
  const responders = new Map<string, readonly ServerId[]>();
  return segments.map((segment) => ({
    index: segment.index,
    logletId: segment.logletId,
    start: segment.start,
    ...(segment.end !== undefined && { end: segment.end }),
    state: segment.state,
    ...(segment.durability && { durability: segment.durability }),
    underReplicated: segment.underReplicated,
    nodeset: segment.nodeset,
    responders: intern(responders, segment.responders.join(), segment.responders),
    evidence: evidenceLines(segment.evidence).map((line) => intern(lines, line, line)),
    missing: segment.missing.length === 0 ? NONE : segment.missing.map(({ from, to }) => ({ from, to })),
    wouldReturn: segment.missing[0]?.wouldReturn ?? NONE,
  }));
}

const NONE: readonly never[] = [];

function intern<T>(known: Map<string, T>, key: string, value: T): T {
  const before = known.get(key);
  if (before === undefined) known.set(key, value);
  return before ?? value;
}

const EVIDENCE_WORDS: Readonly<Record<InstallEvidence['kind'], string>> = {
  activated: 'activated on',
  entries: 'entries on',
  closed: 'close record on',
  'named by a close record': 'named by the close record on',
  listed: 'listed in',
  'extended by': 'extended by',
};

/** Returns one line for each kind of evidence, such as `activated on s1, s2`. */
function evidenceLines(evidence: readonly InstallEvidence[]): string[] {
  const groups: { readonly kind: InstallEvidence['kind']; readonly sources: string[] }[] = [];
  for (const { kind, by } of evidence) {
    const sources = groups.find((group) => group.kind === kind)?.sources;
    if (sources === undefined) groups.push({ kind, sources: [by] });
    else if (!sources.includes(by)) sources.push(by);
  }
  return groups.map(({ kind, sources }) => {
    // Up to eight descendants name a segment. The first is enough.
    if (kind === 'extended by' && sources.length > 2) {
      const first = sources.reduce((a, b) => (a < b ? a : b));
      return `${EVIDENCE_WORDS[kind]} ${first} and ${sources.length - 1} later ones`;
    }
    return `${EVIDENCE_WORDS[kind]} ${sources.sort().join(', ')}`;
  });
}

/** Returns the assumptions on which the plan's proofs depend. They are printed with the plan. */
export function assumptions(
  { observation, consent }: { observation: Observation; consent: Consent },
  all: readonly LogPlan[],
): string[] {
  const logs = all.filter(({ decision }) => decision !== 'left out');
  const named = observation.servers.map((server) => server.serverId).join(', ');
  const fenced = logs.filter((log) => log.endProof === 'repository fence');
  return listOf(
    `Your configuration lists every server of this cluster: ${named}.`,
    'From now on, no new disk is admitted through the old MetaStore.',
    ...noUnseenFork(observation, all),
    ...unread(observation),
    ...repositoryIsOurs(observation),
    ...repositoryIsCurrent(fenced, observation),
    logs.some((log) => log.needs.includes('--old-metastore-destroyed')) &&
      'The old MetaStore, and every client that could write to it, is destroyed or isolated.',
    consent.repositoryDestroyed &&
      logs.some((log) => log.repositoryMissing !== undefined) &&
      'The repository that these logs required is permanently lost, and no recovery will ever use it again.',
  );
}

/**
 * Every proof assumes that the register was never rolled back. If it was, only the servers on the other side of the
 * fork can reveal that.
 */
function noUnseenFork({ servers }: Observation, logs: readonly LogPlan[]): string[] {
  // A detected fork refutes this assumption. Each log then reports whether it could hide another fork.
  if (logs.some(({ sides }) => sides.length > 0)) return [];
  const unheard = servers.filter(({ answer }) => answer.kind === 'silent' || answer.kind === 'other cluster');
  return listOf(
    unheard.length > 0 &&
      `No log was continued from a restored older register or from a second MetaStore. The other side of such a fork could be on ${listed(unheard.map(({ serverId }) => serverId))}.`,
  );
}

/**
 * Anyone with write access to an unsigned repository can forge a snapshot. In a signed repository, the snapshots of a
 * client without a trusted key are ignored.
 */
function repositoryIsOurs({ chains, repository, rejected }: Observation): string[] {
  const isUsed = chains.some(({ source }) => source === 'snapshot');
  const [first] = rejected.filter(({ source }) => source === 'object');
  return listOf(
    ...unsignedAssumption({ isSigned: !isUsed || repository?.isSigned === true }),
    first !== undefined &&
      `Objects that no trusted key has signed were not written by a client of this cluster. \`vlog-dr keys list\` shows them; the first is ${first.name}.`,
  );
}

/** More logs than this are counted, not named. */
const LOGS_NAMED = 5;

/**
 * No probe can show that nothing was deleted from a repository, so the plan names the newest snapshots for the operator
 * to check.
 */
function repositoryIsCurrent(logs: readonly LogPlan[], { chains }: Observation): string[] {
  if (logs.length === 0) return [];
  const named = logs.slice(0, LOGS_NAMED).flatMap(({ logId }) => {
    const ofLog = chains.filter(({ source, chain }) => source === 'snapshot' && chain.logId === logId);
    const newest = ofLog.sort((a, b) => compareMoments(a.chain, b.chain)).at(-1);
    const written = newest?.takenAt === undefined ? '' : `, written ${formatMinute(newest.takenAt)}`;
    return newest === undefined ? [] : [`of log ${logId} is version ${newest.chain.version}${written}`];
  });
  const more = logs.length > LOGS_NAMED ? `; and ${logs.length - LOGS_NAMED} more logs` : '';
  return [
    `The repository is the one that was in use until the failure, not a restored older copy, and nothing was deleted from it. Its newest snapshot ${named.join('; ')}${more}. If a log was reconfigured after that, do not apply this plan.`,
  ];
}

function formatMinute(milliseconds: number): string {
  return `${new Date(milliseconds).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

/**
 * Reports that the repository is not used to prove the end of a log, because other evidence shows that it is out of
 * date.
 */
export function staleRepository({ logId, end }: Reconstruction): string[] {
  if (end?.staleRepository === undefined) return [];
  return [
    `the repository, to prove where log ${logId} ends: ${end.staleRepository}. It may be a restored older copy.`,
  ];
}

/**
 * Reports the positions that no reachable server holds, and that count as trimmed only because a copy of the chain says
 * so.
 */
export function trustedTrim({ logId, segments, trim }: Reconstruction): string[] {
  const { confirmed, trimPoint, claimedBy } = trim;
  const below = trimPoint > confirmed ? [{ from: confirmed, to: trimPoint }] : [];
  const trimmed = joined([...below, ...segments.flatMap((segment) => segment.trimmed)]);
  if (claimedBy === undefined || trimmed.length === 0) return [];
  return [
    `Positions ${ranges(trimmed)} of log ${logId} were trimmed, not lost. The only evidence for that is ${claimedBy}, and no reachable server has them.`,
  ];
}

/**
 * A copy counts as intact until one of its checksums fails. The plan states this assumption unless every copy was read
 * for it.
 */
function unread({ servers }: Observation): string[] {
  let [copies, left] = [0, 0];
  for (const { answer } of servers)
    for (const { localTail, firstHeld, checkedTo } of answer.kind === 'answered' ? answer.loglets : []) {
      if (localTail <= firstHeld) continue;
      copies += 1;
      if (checkedTo === undefined) left += 1;
    }
  return listOf(
    left > 0 &&
      `Stored entries are intact unless a server has reported damage: ${left} of ${copies} copies were not read for this plan. Use \`--check-entries\` to read them.`,
  );
}

export function distinctSets(sets: LogPlan['wouldSettle']): LogPlan['wouldSettle'] {
  return [...new Map(sets.map((set) => [set.join(), set])).values()];
}
