import { grouped } from '../../../core/compare.ts';
import { type ConsentFlag, encodeConsent, type Risk } from '../../../core/consent.ts';
import { zoneOf } from '../../../core/durability.ts';
import type { Observation, ObservedServer } from '../../../core/evidence.ts';
import type { ServerId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { isUnconfigured } from '../../../core/native/knownServers.ts';
import { storesNamed, storesRetired } from '../../../core/native/membership.ts';
import {
  dependsOnLocations,
  mayHaveHosted,
  NO_LOCATIONS,
  type RecordedLocations,
  recordedLocations,
} from '../../../core/native/pastLocations.ts';
import { oldStores } from '../../../core/native/reconstruct/candidates.ts';
import type { Consent } from '../../../core/native/reconstruct/consent.ts';
import { type InstallEvidence, successorTerms } from '../../../core/native/reconstruct/logletInfo.ts';
import { chainsOf, copiesOf, once } from '../../../core/native/reconstruct/order.ts';
import type { LogPlan } from '../../../core/native/reconstruct/rebuild.ts';
import {
  type Reconstruction,
  type Recovery,
  reconstructLog,
} from '../../../core/native/reconstruct/reconstruct.ts';
import type { SegmentVerdict } from '../../../core/native/reconstruct/segments.ts';
import type { RebuildPlan } from './schema.ts';

/** The flags that an operator must give, each for its own risk; `--yes` implies none of them. */
export function consentNeeded(
  rebuilt: Reconstruction,
  observation: Observation,
  locations: RecordedLocations,
): ConsentFlag[] {
  const kinds = new Set(rebuilt.problems.map((problem) => problem.kind));
  const needs: Risk[] = [];
  if (kinds.has('not sealable') || kinds.has('successor named, not found'))
    needs.push({ kind: 'accept-loss', subject: rebuilt.logId });
  // An operator who chose a side has already consented by naming it.
  const others = [...kinds].filter(
    (kind) => !['not sealable', 'successor named, not found', 'side chosen'].includes(kind),
  );
  if (others.length > 0) needs.push({ kind: 'accept-unproven', subject: rebuilt.logId });
  if (oldControlPlaneCouldExtend(rebuilt, observation, locations))
    needs.push({ kind: 'old-metastore-destroyed' });
  return needs.map(encodeConsent);
}

/**
 * Returns the servers that the fence will not reach: unreachable ones, and stopped ones whose data directory
 * was read. A server whose stores are all retired is excluded, because it accepts no loglet from any control
 * plane.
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
 * If the unfenced servers can host a successor and there is no repository fence, the old MetaStore could
 * still extend the old chain on them.
 */
function oldControlPlaneCouldExtend(
  { logId, end, branching }: Reconstruction,
  observation: Observation,
  locations: RecordedLocations,
): boolean {
  if (end === undefined) return false;
  const { proof, tip, dropped } = end;
  if (proof.kind === 'unsealed on a commit quorum' || proof.kind === 'repository fence') return false;
  if (proof.kind === 'none' && (proof.undecided.length > 0 || proof.beyond.length > 0)) return true;
  const [unfenced, chains] = [unfencedIn(observation), chainsOf(observation, logId)];
  if (unfenced.length === 0) return false;
  const known = { locations, oldStores: oldStores(branching.path) };
  // The old register may end in a loglet that we drop. The old control plane would extend that loglet under
  // its own rules.
  return [tip, ...dropped].some((info) => {
    const rules = successorTerms(info, chains)?.nextRules;
    return rules === undefined || mayHaveHosted(rules, unfenced, known);
  });
}

export function describeServer(server: ObservedServer): RebuildPlan['servers'][number] {
  const { serverId: id, answer } = server;
  switch (answer.kind) {
    case 'answered': {
      const { storeId, generation, retired } = answer.status;
      const state = answer.offline ? 'offline copy' : retired ? 'retired' : 'answered';
      return { id, state, storeId, ...(generation && { generation }) };
    }
    case 'silent':
      return {
        id,
        state: 'silent',
        detail: answer.detail,
        ...(isUnconfigured(server) && { isUnconfigured: true }),
      };
    case 'unadmitted':
      return { id, state: 'not admitted', storeId: answer.status.storeId };
    case 'other cluster':
      return { id, state: 'other cluster', detail: `it belongs to cluster ${answer.status.clusterId}` };
  }
}

/** Describes each segment for the plan, with its evidence as text. */
export function describeSegments(segments: readonly SegmentVerdict[]): LogPlan['segments'] {
  // Most segments of a log have the same responders and evidence lines, so each distinct value is stored only
  // once.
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
  return [...grouped(evidence, ({ kind }) => kind)].map(([kind, own]) => {
    const sources = [...new Set(own.map(({ by }) => by))].sort();
    // Up to eight descendants name a segment. The first is enough.
    if (kind === 'extended by' && sources.length > 2)
      return `${EVIDENCE_WORDS[kind]} ${sources[0]} and ${sources.length - 1} later ones`;
    return `${EVIDENCE_WORDS[kind]} ${sources.join(', ')}`;
  });
}

export function distinctSets(sets: LogPlan['wouldSettle']): LogPlan['wouldSettle'] {
  return [...new Map(sets.map((set) => [set.join(), set])).values()];
}

/**
 * A server can be moved without leaving a record. If a log would need another consent without the recorded
 * locations, this returns the ones that the plan must assume, such as `s2 (eu/b)`.
 */
export function listAssumedZones(
  { observation, consent }: { readonly observation: Observation; readonly consent: Consent },
  rebuilt: Reconstruction,
  recovery: Recovery,
): string[] {
  const { logId } = rebuilt;
  const hasZoneRule = (terms: Pick<Chain, 'nextRules'>) => terms.nextRules.some(dependsOnLocations);
  const mayMatter =
    copiesOf(observation, logId).some(({ state }) => hasZoneRule(state.descriptor)) ||
    chainsOf(observation, logId).some(({ chain }) => hasZoneRule(chain));
  if (!mayMatter) return [];
  const locations = recordedLocations(observation);
  const unlocated = reconstructLog(observation, logId, consent, { ...recovery, locations: NO_LOCATIONS });
  const needs = consentNeeded(rebuilt, observation, locations);
  const isSame =
    unlocated.reliesOnRepository === rebuilt.reliesOnRepository &&
    consentNeeded(unlocated, observation, NO_LOCATIONS).join() === needs.join();
  if (isSame) return [];
  return observation.servers.flatMap(({ serverId, answer }) => {
    const recorded = locations.get(serverId);
    const isIntact =
      answer.kind === 'answered' &&
      !answer.offline &&
      answer.damaged.length === 0 &&
      recorded?.stores.size === 1 &&
      recorded.stores.has(answer.status.storeId);
    return recorded === undefined || isIntact ? [] : `${serverId} (${zoneOf(recorded.location)})`;
  });
}
