import type { Copy } from '../evidence.ts';
import { compareGenerations, compareMoments, type Generation } from '../generation.ts';
import type { LogletId } from '../ids.ts';
import { type LogletFacts, type MergedFacts, mergeFacts } from './facts.ts';

/** The tree of loglets, told apart into the chain and what is beside it (protocol §5, siblings). */
export interface Branching {
  /** The chain: installed loglets, ascending by index, each the predecessor of the next. */
  readonly path: readonly LogletFacts[];
  /** Installed siblings of one generation: two control planes wrote. Nothing may be changed until a side is chosen. */
  readonly forks: readonly (readonly LogletFacts[])[];
  /** The same where the operator has chosen; the kept side is on the path. */
  readonly decided: readonly (readonly LogletFacts[])[];
  /** What the forks have that the path has not, chosen or not: it may hold acknowledged entries. */
  readonly otherSides: readonly LogletFacts[];
  /** Installed once, then left out by a recovery of a later generation. */
  readonly abandoned: readonly LogletFacts[];
  /** Not known to be installed, and would succeed the chain's last loglet. */
  readonly candidates: readonly LogletFacts[];
  /** Not installed, and never can be: another loglet was installed in that place. */
  readonly orphans: readonly LogletFacts[];
}

/**
 * `latest`: the greatest generation that anything shows, but for the fence of the recovery that asks. `chosen`: a loglet of
 * the side that the operator keeps where there is a fork. It decides nothing that generations decide.
 */
export function chooseBranch(
  merged: MergedFacts,
  latest: Generation | undefined,
  chosen?: LogletId,
): Branching {
  const all = [...merged.loglets.values()].sort(byIndex);
  const installed = all.filter((facts) => facts.installed.length > 0);
  const children = childrenOf(installed);
  const reach = reachOf(installed, children);
  const known = new Set(installed.map((facts) => facts.logletId));
  const roots = installed.filter((facts) => facts.predecessor === undefined || !known.has(facts.predecessor));
  const path: LogletFacts[] = [];
  const forks: LogletFacts[][] = [];
  const decided: LogletFacts[][] = [];
  const keptSide = withAncestors(chosen, merged);
  for (let siblings = topRoots(roots, reach); siblings.length > 0; ) {
    const { best, ties } = greatest(siblings, reach, path.at(-1));
    const kept = ties.length > 1 ? ties.find((facts) => keptSide.has(facts.logletId)) : undefined;
    if (ties.length > 1) (kept === undefined ? forks : decided).push(ties);
    const next = kept ?? best;
    path.push(next);
    siblings = (children.get(next.logletId) ?? []).filter(
      (child) => !isOverruled(child, reach.get(child.logletId)?.generation, { parent: next, latest }),
    );
  }
  const onPath = new Set(path.map((facts) => facts.logletId));
  const tip = path.at(-1);
  const unmarked = all.filter((facts) => facts.installed.length === 0);
  const candidates = unmarked.filter(
    (facts) => facts.predecessor === tip?.logletId && !isOutdone(facts, tip),
  );
  const allForks = [...forks, ...forksElsewhere(installed, path, reach)];
  const beside = installed.filter((facts) => !onPath.has(facts.logletId) && !isBelow(facts, path));
  const otherSides = descending(beside, new Set([...allForks, ...decided].flat()));
  return {
    path,
    forks: allForks,
    decided,
    otherSides,
    abandoned: beside.filter((facts) => !otherSides.includes(facts)),
    candidates,
    orphans: unmarked.filter((facts) => !candidates.includes(facts)),
  };
}

/** Whether loglets alone, without any register, would still show a fork. */
export function isForkedOnServers(
  { decided, abandoned }: Branching,
  copies: readonly Copy[],
  latest: Generation | undefined,
): boolean {
  if (decided.length + abandoned.length === 0) return false;
  return decided.length > 0 || chooseBranch(mergeFacts(copies, []), latest).forks.length > 0;
}

function withAncestors(id: LogletId | undefined, { loglets }: MergedFacts): Set<LogletId> {
  const found = new Set<LogletId>();
  for (let next = id; next !== undefined && !found.has(next); next = loglets.get(next)?.predecessor)
    found.add(next);
  return found;
}

/** Those of them that are one of `roots`, or come of one of these. `loglets` ascend by index. */
function descending(loglets: readonly LogletFacts[], roots: ReadonlySet<LogletFacts>): LogletFacts[] {
  const found = new Set<LogletId>();
  for (const facts of loglets)
    if (roots.has(facts) || (facts.predecessor !== undefined && found.has(facts.predecessor)))
      found.add(facts.logletId);
  return loglets.filter((facts) => found.has(facts.logletId));
}

function byIndex(a: LogletFacts, b: LogletFacts): number {
  return a.index - b.index || (a.logletId < b.logletId ? -1 : 1);
}

function childrenOf(installed: readonly LogletFacts[]): Map<LogletId, LogletFacts[]> {
  const children = new Map<LogletId, LogletFacts[]>();
  for (const facts of installed) {
    if (facts.predecessor === undefined) continue;
    const siblings = children.get(facts.predecessor);
    if (siblings === undefined) children.set(facts.predecessor, [facts]);
    else siblings.push(facts);
  }
  return children;
}

/** The greatest generation found in a loglet's subtree: the recovery that decided last decided for this side. */
function reachOf(
  installed: readonly LogletFacts[],
  children: ReadonlyMap<LogletId, readonly LogletFacts[]>,
): Map<LogletId, Reach | undefined> {
  const reach = new Map<LogletId, Reach | undefined>();
  for (const facts of [...installed].reverse()) {
    let greatestOne = ownReach(facts);
    for (const child of children.get(facts.logletId) ?? []) {
      greatestOne = later(greatestOne, reach.get(child.logletId));
    }
    reach.set(facts.logletId, greatestOne);
  }
  return reach;
}

function ownReach({ generation, generationFrom: from }: LogletFacts): Reach | undefined {
  return generation && from !== undefined ? { generation, from } : undefined;
}

function later(a: Reach | undefined, b: Reach | undefined): Reach | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  const order = compareGenerations(a.generation, b.generation) || b.from - a.from;
  return order >= 0 ? a : b;
}

function greatest(
  siblings: readonly LogletFacts[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
  parent: LogletFacts | undefined,
) {
  const ranked = [...siblings].sort((a, b) => compareReach(b, a, reach));
  const [best] = ranked;
  if (best === undefined) throw new Error('no sibling to choose from');
  const ties = ranked.filter(
    (facts) =>
      compareReach(facts, best, reach) === 0 ||
      (reach.get(facts.logletId) === undefined && mayRival(facts, reach.get(best.logletId), parent)),
  );
  return { best, ties };
}

function compareReach(
  a: LogletFacts,
  b: LogletFacts,
  reach: ReadonlyMap<LogletId, Reach | undefined>,
): number {
  const [left, right] = [reach.get(a.logletId), reach.get(b.logletId)];
  if (left === undefined || right === undefined)
    return Number(left !== undefined) - Number(right !== undefined);
  return compareGenerations(left.generation, right.generation);
}

/**
 * Where the walk begins. Normally there is one root. With more (more than eight segments in a row lost, and no
 * snapshot) the chain's end is in the piece of the greatest generation, and of the greatest index among those.
 */
function topRoots(
  roots: readonly LogletFacts[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
): LogletFacts[] {
  if (roots.length === 0) return [];
  const { ties } = greatest(roots, reach, undefined);
  const highest = Math.max(...ties.map((facts) => facts.index));
  return ties.filter((facts) => facts.index === highest);
}

/** A loglet of another piece whose index the path holds too, in one generation, is the other side of a fork. */
function forksElsewhere(
  installed: readonly LogletFacts[],
  path: readonly LogletFacts[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
): LogletFacts[][] {
  const [first] = path;
  const byId = new Map(installed.map((facts) => [facts.logletId, facts]));
  const onPath = new Map(path.map((facts) => [facts.index, facts]));
  return installed.flatMap((facts) => {
    const rival = onPath.get(facts.index);
    if (rival === undefined || rival === facts || rootOf(facts, byId).index === first?.index) return [];
    return compareReach(facts, rival, reach) === 0 ? [[rival, facts]] : [];
  });
}

function rootOf(facts: LogletFacts, byId: ReadonlyMap<LogletId, LogletFacts>): LogletFacts {
  let root = facts;
  for (let above: LogletFacts | undefined = facts; above !== undefined; ) {
    root = above;
    above = root.predecessor === undefined ? undefined : byId.get(root.predecessor);
  }
  return root;
}

/** Part of the chain that the walk back did not reach, not a rival of it. */
function isBelow(facts: LogletFacts, path: readonly LogletFacts[]): boolean {
  const [first] = path;
  return first !== undefined && facts.index < first.index;
}

/**
 * Whether a later generation's register ended with the parent: that recovery decided that this child is not the
 * chain. A child that only a close record names has no known generation: it is older than the recovery if its version
 * is. A recovery that another one overtook may have written its register after that one took the child
 * into its own: where a later generation stands than that register's, and nothing more was made of it, it decides nothing.
 */
export function isOverruled(
  child: LogletFacts,
  reach: Generation | undefined,
  { parent, latest }: { readonly parent: LogletFacts; readonly latest: Generation | undefined },
): boolean {
  const { lastIn, generationFrom = 0 } = parent;
  if (lastIn === undefined) return false;
  if (latest !== undefined && compareGenerations(latest, lastIn.generation) > 0) return false;
  if (reach !== undefined) return compareGenerations(reach, lastIn.generation) < 0;
  return child.chainVersion !== undefined && child.chainVersion < generationFrom;
}

/** The greatest generation found in a loglet's subtree, and its first version known there. */
interface Reach {
  readonly generation: Generation;
  readonly from: number;
}

/**
 * Whether a sibling that only a close record names may be of the generation that the chosen one reached, or of a later
 * one. It is not when it has the smaller version and a recovery after the parent went on from the chosen one.
 */
function mayRival(named: LogletFacts, chosen: Reach | undefined, parent: LogletFacts | undefined): boolean {
  const before = parent?.descriptor?.generation;
  if (before === undefined || chosen === undefined) return true;
  const hasRecovery = compareGenerations(chosen.generation, before) > 0;
  // A chain that ends with the parent tells where that generation began; the chosen side only how far it had come.
  const from = Math.min(chosen.from, later(chosen, parent && ownReach(parent))?.from ?? chosen.from);
  return !(hasRecovery && named.chainVersion !== undefined && named.chainVersion < from);
}

/**
 * Whether the register still ended with the parent at the version that was to install this loglet, or later: versions
 * only rise, so it lost, and never was in the chain of that generation or a later one.
 */
function isOutdone(candidate: LogletFacts, parent: LogletFacts | undefined): boolean {
  const { descriptor } = candidate;
  if (parent?.lastIn === undefined || descriptor === undefined) return false;
  const { generation, chainVersion: version } = descriptor;
  return compareMoments({ generation, version }, parent.lastIn) <= 0;
}
