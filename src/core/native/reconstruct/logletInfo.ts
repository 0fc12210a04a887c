import { type ArchiveRef, type Span, union } from '../../archive.ts';
import { ascending, grouped, largest } from '../../compare.ts';
import type { Durability, NodesetMember } from '../../durability.ts';
import type { ChainEvidence, Copy, ObservedArchive, RejectedEvidence } from '../../evidence.ts';
import type { LogletId, Position, StoreId } from '../../ids.ts';
import { type Chain, endOfSegment, findSegment, lastSegment, type Segment } from '../chain.ts';
import { type Descriptor, isStandIn, knownKind, type LineageEntry, type LogletKind } from '../descriptor.ts';
import { compareGenerations, compareMoments, type Generation, type RegisterMoment } from '../generation.ts';
import type { CloseRecord } from '../logletState.ts';
import { isSameRestore } from '../restorePoint.ts';
import { separateStripes } from '../stripes.ts';
import { once } from './order.ts';

/** Why we believe that a loglet was installed in the register at some time (protocol §5). */
export interface InstallEvidence {
  readonly kind: 'activated' | 'entries' | 'closed' | 'named by a close record' | 'listed' | 'extended by';
  readonly by: string;
}

/** Everything known about one loglet, from all sources. */
export interface LogletInfo {
  readonly logletId: LogletId;
  readonly index: number;
  readonly start: Position;
  readonly nodeset: readonly NodesetMember[];
  /** Absent when only a close record names it. */
  readonly durability?: Durability;
  readonly predecessor?: LogletId;
  /** The original descriptor, never a stand-in. */
  readonly descriptor?: Descriptor;
  /** The loglet's segment, as one of the chains lists it. */
  readonly segment?: Segment;
  /** The archive in which a restore put its entries, according to the latest chain that lists it. */
  readonly archive?: ArchiveRef;
  /** The part of that archive that was found in the repository. */
  readonly archived?: ObservedArchive;
  /**
   * The positions that an operator gave up, merged from all chains. A position that a server still holds is
   * not missing.
   */
  readonly lost?: readonly Span[];
  /** The stores with later copies, according to the latest chain that lists the loglet. */
  readonly laterCopies?: readonly NodesetMember[];
  readonly copies: readonly Copy[];
  readonly close?: CloseRecord;
  readonly installed: readonly InstallEvidence[];
  /**
   * The greatest generation whose chain is known to contain the loglet, or its own generation if no chain
   * does.
   */
  readonly generation?: Generation;
  /** The first version of `generation` that is known to contain the loglet. */
  readonly generationFrom?: number;
  /** The smallest generation known to contain the loglet. Its own generation is no later than this. */
  readonly leastGeneration?: Generation;
  /** The chain version that installed the loglet, or was meant to. */
  readonly chainVersion?: number;
  /** The latest register value whose chain is known to have ended with this loglet. */
  readonly lastIn?: RegisterMoment;
}

/** Two sources that say different things about one loglet. */
interface Disagreement {
  readonly logletId: LogletId;
  readonly message: string;
}

export interface MergedLoglets {
  readonly loglets: ReadonlyMap<LogletId, LogletInfo>;
  readonly disagreements: readonly Disagreement[];
  readonly rejected: readonly RejectedEvidence[];
  /**
   * Loglets whose copies disagree with no way to tell which is right. They exist, but nothing else is known
   * about them.
   */
  readonly undecidable: readonly LogletId[];
}

type Draft = { -readonly [K in keyof LogletInfo]: LogletInfo[K] } & {
  installed: InstallEvidence[];
  copies: Copy[];
  copiesListedIn?: RegisterMoment;
};

/** Merges the copies and the chains of one log. Order of the input does not matter. */
export function mergeLoglets(
  copies: readonly Copy[],
  chains: readonly ChainEvidence[],
  archives: readonly ObservedArchive[] = [],
): MergedLoglets {
  const drafts = new Map<LogletId, Draft>();
  const disagreements: Disagreement[] = [];
  const sound = soundCopies(copies, chains);
  const draft = (claim: Pick<Draft, 'logletId' | 'index' | 'start' | 'nodeset'>, by: string): Draft => {
    const known = drafts.get(claim.logletId);
    if (known === undefined) {
      const { logletId, index, start, nodeset } = claim;
      const fresh: Draft = { logletId, index, start, nodeset, copies: [], installed: [] };
      drafts.set(claim.logletId, fresh);
      return fresh;
    }
    if (known.index !== claim.index || known.start !== claim.start) {
      disagreements.push({
        logletId: claim.logletId,
        message:
          `${by} says that ${claim.logletId} is segment ${claim.index} from ${claim.start}, ` +
          `but other sources say segment ${known.index} from ${known.start}.`,
      });
    }
    return known;
  };
  for (const copy of sound.copies) addCopy(draft, copy);
  let previous: Descriptor | undefined;
  for (const { state } of sound.copies) {
    // The copies of a loglet are adjacent and usually share their descriptor. Reading it again adds no
    // evidence, except that a disagreement is reported for each copy.
    if (state.descriptor !== previous || disagreements.length > 0) addLineage(draft, state.descriptor);
    previous = state.descriptor;
  }
  for (const copy of sound.copies) addClose(draft, copy);
  for (const evidence of chains) addChain(draft, evidence);
  addRestoredEntries([...drafts.values()].filter(({ index }) => index === 0));
  for (const archived of archives) {
    const info = drafts.get(archived.logletId);
    if (info?.archive !== undefined) info.archived = archived;
  }
  return { loglets: drafts, disagreements, rejected: sound.rejected, undecidable: sound.undecidable };
}

type GetDraft = (claim: Pick<Draft, 'logletId' | 'index' | 'start' | 'nodeset'>, by: string) => Draft;

function addCopy(draft: GetDraft, copy: Copy): void {
  const { state } = copy;
  const { descriptor } = state;
  const info = draft(descriptor, copy.serverId);
  info.durability = descriptor.durability;
  info.nodeset = descriptor.nodeset;
  info.copies.push(copy);
  if (!isStandIn(descriptor)) {
    info.descriptor = descriptor;
    info.chainVersion = descriptor.chainVersion;
  }
  raise(info, descriptor.generation, descriptor.chainVersion);
  const predecessor = descriptor.lineage[0]?.logletId;
  if (predecessor !== undefined) info.predecessor = predecessor;
  if (state.activatedAt !== undefined) info.installed.push({ kind: 'activated', by: copy.serverId });
  if (state.localTail > descriptor.start && descriptor.restored === undefined)
    info.installed.push({ kind: 'entries', by: copy.serverId });
  if (state.close !== undefined) {
    info.close = state.close;
    info.installed.push({ kind: 'closed', by: copy.serverId });
  }
}

/**
 * Unlike appends, a restore writes its entries before it installs their loglet, so they are weaker evidence (protocol §10).
 *
 *   - It fills every copy first. If one is incomplete, a seal could end the loglet too early.
 *   - If it loses a store, it fills another loglet with the same entries, and installs only one of the two. Without
 *     other evidence, the later attempt counts.
 */
function addRestoredEntries(firstLoglets: readonly Draft[]): void {
  const filled = firstLoglets.filter(isFilled).sort((a, b) => ascending(b.logletId, a.logletId));
  for (const info of filled) {
    const isRival = (other: Draft): boolean =>
      other !== info && other.installed.length > 0 && isSameRestore(other.logletId, info.logletId);
    if (firstLoglets.some(isRival)) continue;
    for (const { serverId } of info.copies) info.installed.push({ kind: 'entries', by: serverId });
  }
}

function isFilled({ start, copies, descriptor }: Draft): boolean {
  const end = descriptor?.restored?.end ?? start;
  return end > start && copies.every(({ state }) => state.localTail >= end);
}

/**
 * The client that provisioned a descriptor had read a chain with the whole lineage from the register. The
 * descriptor therefore proves that those loglets were installed, whether or not it is marked itself. Without
 * this rule, a middle segment that was installed but never activated would be dropped together with its
 * acknowledged successors.
 */
function addLineage(draft: GetDraft, descriptor: Descriptor): void {
  const source = `the lineage of ${descriptor.logletId}`;
  const evidence: InstallEvidence = { kind: 'extended by', by: descriptor.logletId };
  descriptor.lineage.forEach((entry: LineageEntry, index) => {
    const info = draft(entry, source);
    info.durability ??= entry.durability;
    const before = descriptor.lineage[index + 1];
    if (before !== undefined) info.predecessor ??= before.logletId;
    const { generation, chainVersion } = descriptor;
    raise(info, generation, chainVersion);
    if (index === 0 && !isStandIn(descriptor)) wasLast(info, { generation, version: chainVersion - 1 });
    addOnce(info.installed, evidence);
  });
}

function addClose(draft: GetDraft, copy: Copy): void {
  const { close, descriptor } = copy.state;
  if (close === undefined) return;
  const { successor } = close;
  const info = draft(
    {
      logletId: successor.logletId,
      index: descriptor.index + 1,
      start: close.end,
      nodeset: successor.nodeset,
    },
    `the close record on ${copy.serverId}`,
  );
  info.predecessor ??= descriptor.logletId;
  info.chainVersion ??= successor.chainVersion;
  addOnce(info.installed, { kind: 'named by a close record', by: copy.serverId });
}

function addChain(draft: GetDraft, evidence: ChainEvidence): void {
  const { chain, name } = evidence;
  chain.segments.forEach((segment, index) => {
    const info = draft(segment, name);
    info.durability ??= segment.durability;
    if (info.segment === undefined || endOfSegment(segment) !== undefined) info.segment = segment;
    noteCopies(info, segment, chain);
    if (segment.lost !== undefined) info.lost = union([...(info.lost ?? []), ...segment.lost]);
    const before = chain.segments[index - 1];
    if (before !== undefined) info.predecessor ??= before.logletId;
    raise(info, chain.generation, chain.generationStart);
    if (index === chain.segments.length - 1) wasLast(info, chain);
    // Record one item for each source, not one for each of its versions.
    addOnce(info.installed, { kind: 'listed', by: evidence.source });
  });
}

/** Later copies and archives are added and removed over time, so the latest chain wins, even if it lists none. */
function noteCopies(
  info: Draft,
  { copies, archive }: Segment,
  { generation, version }: RegisterMoment,
): void {
  const moment = { generation, version };
  if (info.copiesListedIn !== undefined && compareMoments(moment, info.copiesListedIn) <= 0) return;
  info.copiesListedIn = moment;
  if (copies === undefined) delete info.laterCopies;
  else info.laterCopies = copies;
  if (archive !== undefined) info.archive = archive;
  else if (info.archive !== undefined) delete info.archive;
}

function raise(info: Draft, generation: Generation, version: number): void {
  const order = info.generation === undefined ? 1 : compareGenerations(generation, info.generation);
  if (order > 0) info.generation = generation;
  if (order > 0 || (order === 0 && version < (info.generationFrom ?? version))) info.generationFrom = version;
  if (info.leastGeneration === undefined || compareGenerations(generation, info.leastGeneration) < 0)
    info.leastGeneration = generation;
}

function wasLast(info: Draft, { generation, version }: RegisterMoment): void {
  const moment = { generation, version };
  if (info.lastIn === undefined || compareMoments(moment, info.lastIn) > 0) info.lastIn = moment;
}

function addOnce(list: InstallEvidence[], one: InstallEvidence): void {
  if (!list.some((held) => held.kind === one.kind && held.by === one.by)) list.push(one);
}

/**
 * All copies of a loglet must carry the same descriptor. If they differ, the descriptor that a chain or
 * another descriptor's lineage confirms is used, and the others are reported. If none is confirmed, none is
 * used. Stand-ins differ from the original and from each other, so they are not compared.
 */
function soundCopies(copies: readonly Copy[], chains: readonly ChainEvidence[]) {
  const byLoglet = grouped(copies, (copy) => copy.state.descriptor.logletId);
  const retained: Copy[] = [];
  const rejected: RejectedEvidence[] = [];
  const undecidable: LogletId[] = [];
  for (const [id, all] of byLoglet) {
    const group: Copy[] = [];
    for (const copy of all) (isStandIn(copy.state.descriptor) ? retained : group).push(copy);
    const digests = new Set(group.map((copy) => copy.state.descriptorDigest));
    if (digests.size <= 1) {
      retained.push(...group);
      continue;
    }
    const confirmed = [...digests].filter((digest) => {
      const descriptor = group.find((copy) => copy.state.descriptorDigest === digest)?.state.descriptor;
      return descriptor !== undefined && isConfirmed(descriptor, copies, chains);
    });
    const right = confirmed.length === 1 ? confirmed[0] : undefined;
    if (right === undefined) undecidable.push(id);
    for (const copy of group) {
      if (copy.state.descriptorDigest === right) retained.push(copy);
      else
        rejected.push({
          source: 'descriptor',
          name: `${id} on ${copy.serverId}`,
          problem: 'Its descriptor differs from the one on other servers.',
        });
    }
  }
  return { copies: retained, rejected, undecidable };
}

const lineageEntries = once((copies: readonly Copy[]) =>
  grouped(
    copies.flatMap((copy) => copy.state.descriptor.lineage),
    ({ logletId }) => logletId,
  ),
);

function isConfirmed(
  descriptor: Descriptor,
  copies: readonly Copy[],
  chains: readonly ChainEvidence[],
): boolean {
  const agrees = (claim: { index: number; start: Position; nodeset: readonly NodesetMember[] }): boolean =>
    claim.index === descriptor.index &&
    claim.start === descriptor.start &&
    claim.nodeset.length === descriptor.nodeset.length &&
    claim.nodeset.every((member, index) => member.storeId === descriptor.nodeset[index]?.storeId);
  const { logletId } = descriptor;
  const segments = chains.flatMap(({ chain }) => findSegment(chain, logletId) ?? []);
  return segments.some(agrees) || (lineageEntries(copies).get(logletId) ?? []).some(agrees);
}

/**
 * Returns the rules for a loglet's successor, from its descriptor or from a chain that ends with it. The
 * latest such chain determines the required repository, because a recovery can, with consent, release a log
 * from a repository that is permanently lost.
 */
export function successorTerms(info: LogletInfo, chains: readonly ChainEvidence[]) {
  const { descriptor } = info;
  const ending: Chain | undefined = chains
    .map((evidence) => evidence.chain)
    .filter((chain) => lastSegment(chain).logletId === info.logletId)
    .sort(compareMoments)
    .at(-1);
  if (descriptor === undefined) return ending && { nextRules: ending.nextRules, snapshots: ending.snapshots };
  const isLater = ending && compareGenerations(ending.generation, descriptor.generation) > 0;
  return { nextRules: descriptor.nextRules, snapshots: isLater ? ending.snapshots : descriptor.snapshots };
}

/** The highest local tail of the copies, and at least `least`. */
export function highestTail(copies: readonly Copy[], least: Position): Position {
  return copies.map(({ state }) => state.localTail).reduce(largest, least);
}

/** The highest position below which some copy knows every entry to be committed, and at least `least`. */
export function highestCommitted(copies: readonly Copy[], least: Position): Position {
  return copies.map(({ state }) => state.knownCommitted).reduce(largest, least);
}

/** A lineage does not record the kind. Without a chain or a copy of the loglet, only separate stripes show it. */
export function findKind({ descriptor, segment, copies, nodeset }: LogletInfo): LogletKind {
  const recorded = descriptor?.kind ?? (segment && knownKind(segment)) ?? copies[0]?.state.descriptor.kind;
  return recorded ?? (separateStripes(nodeset) === undefined ? 'native' : 'striped');
}

/** Readers ask the stores of the nodeset anyway, so the chain does not list a later copy on one of them. */
export function isMemberStore({ nodeset }: Pick<LogletInfo, 'nodeset'>, storeId: StoreId): boolean {
  return nodeset.some((member) => member.storeId === storeId);
}
