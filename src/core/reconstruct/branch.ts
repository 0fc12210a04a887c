import type { Copy } from '../evidence.ts';
import { compareGenerations, compareMoments, type Generation } from '../generation.ts';
import type { LogletId } from '../ids.ts';
import { type LogletInfo, type MergedLoglets, mergeLoglets } from './logletInfo.ts';

/** The tree of loglets, told apart into the chain and what is beside it (protocol §5, siblings). */
export interface Branching {
  /** The chain: installed loglets, ascending by index, each the predecessor of the next. */
  readonly path: readonly LogletInfo[];
  /** Installed siblings of one generation: two control planes wrote. Nothing may be changed until a side is chosen. */
  readonly forks: readonly (readonly LogletInfo[])[];
  /** The same where the operator has chosen; the kept side is on the path. */
  readonly decided: readonly (readonly LogletInfo[])[];
  /** What the forks have that the path has not, chosen or not: it may hold acknowledged entries. */
  readonly otherSides: readonly LogletInfo[];
  /** Installed once, then left out by a recovery of a later generation. */
  readonly abandoned: readonly LogletInfo[];
  /** Not known to be installed, and would succeed the chain's last loglet. */
  readonly candidates: readonly LogletInfo[];
  /** Not installed, and never can be: another loglet was installed in that place. */
  readonly orphans: readonly LogletInfo[];
}

/**
 * `latest`: the greatest generation that anything shows, but for the fence of the recovery that asks. `chosen`: a loglet of
 * the side that the operator keeps where there is a fork. It decides nothing that generations decide.
 */
export function chooseBranch(
  merged: MergedLoglets,
  latest: Generation | undefined,
  chosen?: LogletId,
): Branching {
  const all = [...merged.loglets.values()].sort(byIndex);
  const installed = all.filter((info) => info.installed.length > 0);
  const children = childrenOf(installed);
  const reach = computeReach(installed, children);
  const known = new Set(installed.map((info) => info.logletId));
  const roots = installed.filter((info) => info.predecessor === undefined || !known.has(info.predecessor));
  const path: LogletInfo[] = [];
  const forks: LogletInfo[][] = [];
  const decided: LogletInfo[][] = [];
  const chosenSide = withAncestors(chosen, merged);
  for (let siblings = topRoots(roots, reach); siblings.length > 0; ) {
    const { best, ties } = greatest(siblings, reach, path.at(-1));
    const chosen = ties.length > 1 ? ties.find((info) => chosenSide.has(info.logletId)) : undefined;
    if (ties.length > 1) (chosen === undefined ? forks : decided).push(ties);
    const next = chosen ?? best;
    path.push(next);
    siblings = (children.get(next.logletId) ?? []).filter(
      (child) => !isOverruled(child, reach.get(child.logletId)?.generation, { parent: next, latest }),
    );
  }
  const onPath = new Set(path.map((info) => info.logletId));
  const tip = path.at(-1);
  const unmarked = all.filter((info) => info.installed.length === 0);
  const candidates = unmarked.filter((info) => info.predecessor === tip?.logletId && !isOutdone(info, tip));
  const allForks = [...forks, ...forksElsewhere(installed, path, reach)];
  const beside = installed.filter((info) => !onPath.has(info.logletId) && !isBelow(info, path));
  const otherSides = descending(beside, new Set([...allForks, ...decided].flat()));
  return {
    path,
    forks: allForks,
    decided,
    otherSides,
    abandoned: beside.filter((info) => !otherSides.includes(info)),
    candidates,
    orphans: unmarked.filter((info) => !candidates.includes(info)),
  };
}

/** Whether loglets alone, without any register, would still show a fork. */
export function isForkedOnServers(
  { decided, abandoned }: Branching,
  copies: readonly Copy[],
  latest: Generation | undefined,
): boolean {
  if (decided.length + abandoned.length === 0) return false;
  return decided.length > 0 || chooseBranch(mergeLoglets(copies, []), latest).forks.length > 0;
}

function withAncestors(id: LogletId | undefined, { loglets }: MergedLoglets): Set<LogletId> {
  const found = new Set<LogletId>();
  for (let next = id; next !== undefined && !found.has(next); next = loglets.get(next)?.predecessor)
    found.add(next);
  return found;
}

/** Those of them that are one of `roots`, or come of one of these. `loglets` ascend by index. */
function descending(loglets: readonly LogletInfo[], roots: ReadonlySet<LogletInfo>): LogletInfo[] {
  const found = new Set<LogletId>();
  for (const info of loglets)
    if (roots.has(info) || (info.predecessor !== undefined && found.has(info.predecessor)))
      found.add(info.logletId);
  return loglets.filter((info) => found.has(info.logletId));
}

function byIndex(a: LogletInfo, b: LogletInfo): number {
  return a.index - b.index || (a.logletId < b.logletId ? -1 : 1);
}

function childrenOf(installed: readonly LogletInfo[]): Map<LogletId, LogletInfo[]> {
  const children = new Map<LogletId, LogletInfo[]>();
  for (const info of installed) {
    if (info.predecessor === undefined) continue;
    const siblings = children.get(info.predecessor);
    if (siblings === undefined) children.set(info.predecessor, [info]);
    else siblings.push(info);
  }
  return children;
}

/** The greatest generation found in a loglet's subtree: the recovery that decided last decided for this side. */
function computeReach(
  installed: readonly LogletInfo[],
  children: ReadonlyMap<LogletId, readonly LogletInfo[]>,
): Map<LogletId, Reach | undefined> {
  const reach = new Map<LogletId, Reach | undefined>();
  for (const info of [...installed].reverse()) {
    let greatestOne = ownReach(info);
    for (const child of children.get(info.logletId) ?? []) {
      greatestOne = later(greatestOne, reach.get(child.logletId));
    }
    reach.set(info.logletId, greatestOne);
  }
  return reach;
}

function ownReach({ generation, generationFrom: from }: LogletInfo): Reach | undefined {
  return generation && from !== undefined ? { generation, from } : undefined;
}

function later(a: Reach | undefined, b: Reach | undefined): Reach | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  const order = compareGenerations(a.generation, b.generation) || b.from - a.from;
  return order >= 0 ? a : b;
}

function greatest(
  siblings: readonly LogletInfo[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
  parent: LogletInfo | undefined,
) {
  const ranked = [...siblings].sort((a, b) => compareReach(b, a, reach));
  const [best] = ranked;
  if (best === undefined) throw new Error('no sibling to choose from');
  const ties = ranked.filter(
    (info) =>
      compareReach(info, best, reach) === 0 ||
      (reach.get(info.logletId) === undefined && mayRival(info, reach.get(best.logletId), parent)),
  );
  return { best, ties };
}

function compareReach(a: LogletInfo, b: LogletInfo, reach: ReadonlyMap<LogletId, Reach | undefined>): number {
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
  roots: readonly LogletInfo[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
): LogletInfo[] {
  if (roots.length === 0) return [];
  const { ties } = greatest(roots, reach, undefined);
  const highest = Math.max(...ties.map((info) => info.index));
  return ties.filter((info) => info.index === highest);
}

/** A loglet of another piece whose index the path holds too, in one generation, is the other side of a fork. */
function forksElsewhere(
  installed: readonly LogletInfo[],
  path: readonly LogletInfo[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
): LogletInfo[][] {
  const [first] = path;
  const byId = new Map(installed.map((info) => [info.logletId, info]));
  const onPath = new Map(path.map((info) => [info.index, info]));
  return installed.flatMap((info) => {
    const rival = onPath.get(info.index);
    if (rival === undefined || rival === info || findRoot(info, byId).index === first?.index) return [];
    return compareReach(info, rival, reach) === 0 ? [[rival, info]] : [];
  });
}

function findRoot(info: LogletInfo, byId: ReadonlyMap<LogletId, LogletInfo>): LogletInfo {
  let root = info;
  for (let above: LogletInfo | undefined = info; above !== undefined; ) {
    root = above;
    above = root.predecessor === undefined ? undefined : byId.get(root.predecessor);
  }
  return root;
}

/** Part of the chain that the walk back did not reach, not a rival of it. */
function isBelow(info: LogletInfo, path: readonly LogletInfo[]): boolean {
  const [first] = path;
  return first !== undefined && info.index < first.index;
}

/**
 * Whether a later generation's register ended with the parent: that recovery decided that this child is not the
 * chain. A child that only a close record names has no known generation: it is older than the recovery if its version
 * is. A recovery that another one overtook may have written its register after that one took the child
 * into its own: where a later generation stands than that register's, and nothing more was made of it, it decides nothing.
 */
export function isOverruled(
  child: LogletInfo,
  reach: Generation | undefined,
  { parent, latest }: { readonly parent: LogletInfo; readonly latest: Generation | undefined },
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
function mayRival(named: LogletInfo, chosen: Reach | undefined, parent: LogletInfo | undefined): boolean {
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
function isOutdone(candidate: LogletInfo, parent: LogletInfo | undefined): boolean {
  const { descriptor } = candidate;
  if (parent?.lastIn === undefined || descriptor === undefined) return false;
  const { generation, chainVersion: version } = descriptor;
  return compareMoments({ generation, version }, parent.lastIn) <= 0;
}
