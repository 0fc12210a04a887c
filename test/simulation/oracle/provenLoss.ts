import type { NodesetMember } from '../../../src/core/durability.ts';
import type { Observation } from '../../../src/core/evidence.ts';
import type { Interval, LogletId, Position, StoreId } from '../../../src/core/ids.ts';
import type { Descriptor } from '../../../src/core/native/descriptor.ts';

/**
 * Judges a proven plan against the true history of a log that may have forked. The plan must contain every
 * acknowledged entry or report its loss. A missing entry is excused only if the plan printed the very
 * assumption that the history broke. The random histories and the exhaustive search share this judge.
 */
export interface Truth {
  /** Every loglet that was ever installed, in the order of installation. */
  readonly loglets: readonly TrueLoglet[];
  /** The acknowledged entries, except those that were trimmed or that an operator gave up. */
  readonly entries: readonly TrueEntry[];
  /** The loglets that a trim removed from a chain. */
  readonly trimmedAway: ReadonlySet<LogletId>;
  /** The loglets at which an operator ended the log without a proof. */
  readonly endedByConsent: ReadonlySet<LogletId>;
  readonly retired: ReadonlySet<StoreId>;
  readonly isRepositoryRolledBack: boolean;
}

export interface TrueLoglet {
  readonly logletId: LogletId;
  readonly index: number;
  readonly predecessor: LogletId | undefined;
  readonly nodeset: readonly NodesetMember[];
}

export interface TrueEntry {
  readonly logletId: LogletId;
  readonly position: Position;
}

export interface ProvenPlan {
  readonly segments: readonly { readonly logletId: LogletId; readonly end?: Position }[];
  readonly loss: { readonly lost: readonly Interval[]; readonly possiblyLost: readonly Interval[] };
}

/** Returns the acknowledged entries that the plan neither contains nor reports as lost. */
export function findOmitted(entries: readonly TrueEntry[], { segments, loss }: ProvenPlan): TrueEntry[] {
  const reported = [...loss.lost, ...loss.possiblyLost];
  return entries.filter(({ logletId, position }) => {
    const segment = segments.find((one) => one.logletId === logletId);
    if (segment !== undefined && position < (segment.end ?? position + 1n)) return false;
    // A reported range says nothing about the entries that another side of a fork has at the same positions.
    const isReported = ({ from, to }: Interval) =>
      from <= position && (to === undefined || (segment !== undefined && position < to));
    return !reported.some(isReported);
  });
}

interface Printed {
  readonly plan: ProvenPlan;
  readonly assumptions: readonly string[];
  readonly observation: Observation;
}

/** Returns the broken assumption that explains why the plan omits this entry, if the plan printed it. */
export function findExcuse(truth: Truth, entry: TrueEntry, printed: Printed): string | undefined {
  const fork = findFork(truth, entry.logletId, printed.plan.segments.at(-1)?.logletId);
  if (fork === undefined) return undefined;
  const { common, hidden, visible, home, unseen } = fork;
  // The rebuild took one of these loglets for the end of the log: the common one, or a later one that it saw
  // and dropped.
  const ends = [common, ...unseen.filter((one) => one !== home && isHeld(one, printed.observation))];
  const namesHome = (text: string) => home.nodeset.every(({ serverId }) => wordsOf(text).has(serverId));
  const namesSome = (text: string) => home.nodeset.some(({ serverId }) => wordsOf(text).has(serverId));
  const isReplaced = ({ serverId, storeId }: NodesetMember) =>
    printed.observation.servers.some(
      ({ answer }) =>
        answer.kind !== 'silent' && answer.status.serverId === serverId && answer.status.storeId !== storeId,
    );
  const members = unseen.flatMap(({ nodeset }) => nodeset);
  return printed.assumptions.find((text) => {
    if (members.some((member) => isServerListBroken(text, member))) return true;
    if (members.some((member) => isZoneBroken(text, member, printed.observation))) return true;
    if (/^The repository .*older copy/.test(text)) return truth.isRepositoryRolledBack;
    if (/--accept-loss/.test(text))
      return ends.some(({ logletId }) => truth.endedByConsent.has(logletId)) && namesSome(text);
    if (!/restored older register/.test(text) || hidden === undefined || visible === undefined) return false;
    // The fork was in the trimmed part, and every server of the entry has answered with another disk since.
    const isForgotten = truth.trimmedAway.has(common.logletId) && home.nodeset.every(isReplaced);
    if (/fork in the trimmed part/.test(text) && isForgotten) return true;
    // The plan was made before the other side existed, as far as any reachable disk can know.
    if (truth.loglets.indexOf(hidden) > truth.loglets.indexOf(visible)) return namesSome(text);
    // In the remaining cases, the evidence of an earlier side was deleted, or its disks were never recorded.
    if (truth.trimmedAway.has(hidden.logletId) || truth.trimmedAway.has(common.logletId))
      return namesSome(text);
    const isUnrecorded = (member: NodesetMember) =>
      truth.retired.has(member.storeId) || !isNamedUpTo(common.index, member, printed.observation);
    return hidden.nodeset.some(isUnrecorded) && (home === hidden ? namesHome(text) : namesSome(text));
  });
}

/** Whether the text lists every server that the cluster ever had, and lacks this one. */
export function isServerListBroken(text: string, { serverId }: Pick<NodesetMember, 'serverId'>): boolean {
  return /never had a server other than/.test(text) && !wordsOf(text).has(serverId);
}

/**
 * Whether the text assumes that this member was always in another zone. The zone must come from a record that
 * the plan could read, because a zone from the configuration says nothing about the past.
 */
function isZoneBroken(text: string, { serverId, location }: NodesetMember, observed: Observation): boolean {
  if (!/never in another zone/.test(text)) return false;
  const zone = new RegExp(`\\b${serverId} \\((\\S+)\\)`).exec(text)?.[1];
  const nodesets = [
    ...listDescriptors(observed).flatMap((descriptor) => [descriptor, ...descriptor.lineage]),
    ...observed.chains.flatMap(({ chain }) => chain.segments),
  ].flatMap(({ nodeset }) => nodeset);
  return zone !== location && nodesets.some((one) => one.serverId === serverId && one.location === zone);
}

function listDescriptors({ servers }: Observation): Descriptor[] {
  return servers.flatMap(({ answer }) =>
    answer.kind === 'answered' ? answer.loglets.map(({ descriptor }) => descriptor) : [],
  );
}

/**
 * Finds the last loglet that the entry's side and the plan's chain share, and the first loglet of each side
 * after it. `home` is the loglet that holds the entry.
 */
function findFork({ loglets }: Truth, ofEntry: LogletId, tip: LogletId | undefined) {
  const lineage = (id: LogletId | undefined): TrueLoglet[] => {
    const loglet = loglets.find(({ logletId }) => logletId === id);
    return loglet === undefined ? [] : [...lineage(loglet.predecessor), loglet];
  };
  const [own, planned] = [lineage(ofEntry), lineage(tip)];
  const shared = own.filter((loglet) => planned.includes(loglet)).length;
  const [common, home] = [own[shared - 1], own.at(-1)];
  return (
    common &&
    home && { common, home, unseen: own.slice(shared), hidden: own[shared], visible: planned[shared] }
  );
}

function isHeld({ logletId }: TrueLoglet, { servers }: Observation): boolean {
  return servers.some(
    ({ answer }) =>
      answer.kind === 'answered' && answer.loglets.some((copy) => copy.descriptor.logletId === logletId),
  );
}

/** Whether the evidence says which disk a server had when the loglet at this index was created. */
function isNamedUpTo(index: number, { serverId }: NodesetMember, observation: Observation): boolean {
  const named = listDescriptors(observation).flatMap((descriptor) => [
    ...(descriptor.index <= index ? [...descriptor.stores, ...descriptor.nodeset] : []),
    ...descriptor.lineage.flatMap((entry) => (entry.index <= index ? entry.nodeset : [])),
  ]);
  return named.some((store) => store.serverId === serverId);
}

export function wordsOf(text: string): Set<string> {
  return new Set(text.split(/\W+/));
}
