import { grouped } from '../../compare.ts';
import type { Copy } from '../../evidence.ts';
import type { LogletId } from '../../ids.ts';
import { compareGenerations, compareMoments, type Generation } from '../generation.ts';
import { type LogletInfo, type MergedLoglets, mergeLoglets } from './logletInfo.ts';

/** The tree of loglets, divided into the chain and the loglets outside it (protocol §5, siblings). */
export interface Branching {
  /** The chain: installed loglets, ascending by index, each the predecessor of the next. */
  readonly path: readonly LogletInfo[];
  /**
   * Installed siblings of one generation, written by two control planes. Nothing may be changed until a side
   * is chosen.
   */
  readonly forks: readonly (readonly LogletInfo[])[];
  /** Forks for which the operator has chosen a side. The chosen side is on the path. */
  readonly decided: readonly (readonly LogletInfo[])[];
  /**
   * The loglets of all forks, decided or not, that are not on the path. They may hold acknowledged entries.
   */
  readonly otherSides: readonly LogletInfo[];
  /** Installed once, then left out by a recovery of a later generation. */
  readonly abandoned: readonly LogletInfo[];
  /** Possible successors of the chain's last loglet that are not known to be installed. */
  readonly candidates: readonly LogletInfo[];
  /** Loglets that are not installed and never can be, because another loglet was installed in their place. */
  readonly orphans: readonly LogletInfo[];
}

/**
 * `latest` is the greatest generation in the evidence, excluding the fence of the current recovery. `chosen`
 * is a loglet on the side of a fork that the operator keeps. It never overrides a choice that generations
 * decide.
 */
export function chooseBranch(
  merged: MergedLoglets,
  latest: Generation | undefined,
  chosen?: LogletId,
): Branching {
  const all = [...merged.loglets.values()].sort(byIndex);
  const installed = all.filter((info) => info.installed.length > 0);
  const children = grouped(installed, ({ predecessor }) => predecessor);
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
  const onOtherSide = new Set(otherSides);
  return {
    path,
    forks: allForks,
    decided,
    otherSides,
    abandoned: beside.filter((info) => !onOtherSide.has(info)),
    candidates,
    orphans: unmarked.filter((info) => !candidates.includes(info)),
  };
}

/** Reports whether the loglets alone, without any register, would still show a fork. */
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

/**
 * Returns the loglets that are in `roots` or descend from one of them. `loglets` must be in ascending order
 * of index.
 */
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

/**
 * Computes the greatest generation in each loglet's subtree. The side with the greatest one is the side that
 * the latest recovery chose.
 */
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
 * Returns the roots at which the walk begins. Normally there is one. There are more if over eight consecutive
 * segments are lost and no snapshot exists. The chain then ends in the tree with the greatest generation, and
 * ties go to the greatest index.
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

/**
 * Finds forks between disconnected trees: a loglet of another tree has the same index and generation as a
 * loglet on the path.
 */
function forksElsewhere(
  installed: readonly LogletInfo[],
  path: readonly LogletInfo[],
  reach: ReadonlyMap<LogletId, Reach | undefined>,
): LogletInfo[][] {
  const [first] = path;
  const findRoot = rootFinder(installed);
  const onPath = new Map(path.map((info) => [info.index, info]));
  return installed.flatMap((info) => {
    const rival = onPath.get(info.index);
    if (rival === undefined || rival === info || findRoot(info).index === first?.index) return [];
    return compareReach(info, rival, reach) === 0 ? [[rival, info]] : [];
  });
}

/**
 * Returns a function that finds the root of a loglet's tree. Roots are cached, so each loglet is visited
 * once.
 */
function rootFinder(installed: readonly LogletInfo[]): (info: LogletInfo) => LogletInfo {
  const byId = new Map(installed.map((info) => [info.logletId, info]));
  const roots = new Map<LogletInfo, LogletInfo>();
  return (info) => {
    const visited = new Set<LogletInfo>();
    let top = info;
    while (!roots.has(top)) {
      visited.add(top);
      const above = top.predecessor === undefined ? undefined : byId.get(top.predecessor);
      if (above === undefined || visited.has(above)) break;
      top = above;
    }
    const root = roots.get(top) ?? top;
    for (const one of visited) roots.set(one, root);
    return root;
  };
}

/** A loglet below the start of the path is a part of the chain that the walk did not reach, not a rival. */
function isBelow(info: LogletInfo, path: readonly LogletInfo[]): boolean {
  const [first] = path;
  return first !== undefined && info.index < first.index;
}

/**
 * Reports whether a recovery excluded this child from the chain. That is the case if a register of a later
 * generation ended with the parent. If only a close record names the child, its generation is unknown, so its
 * version decides whether it predates the recovery.
 *
 * A register that ends with the parent overrules nothing if an even later generation exists. A superseded
 * recovery may have written that register after the newer recovery had put the child in its own chain.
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

/**
 * The greatest generation in a loglet's subtree, and the first version of that generation that is known in
 * the subtree.
 */
interface Reach {
  readonly generation: Generation;
  readonly from: number;
}

/**
 * Reports whether `named`, a sibling that only a close record names, may rival the chosen sibling. A rival
 * belongs to the generation that the chosen side reached, or to a later one. `named` is ruled out if a
 * recovery after the parent continued from the chosen sibling, and `named` has a smaller version.
 */
function mayRival(named: LogletInfo, chosen: Reach | undefined, parent: LogletInfo | undefined): boolean {
  const before = parent?.descriptor?.generation;
  if (before === undefined || chosen === undefined) return true;
  const hasRecovery = compareGenerations(chosen.generation, before) > 0;
  // A chain that ends with the parent shows the version at which the recovery's generation began. The chosen
  // side shows only some version that the generation reached.
  const from = Math.min(chosen.from, later(chosen, parent && ownReach(parent))?.from ?? chosen.from);
  return !(hasRecovery && named.chainVersion !== undefined && named.chainVersion < from);
}

/**
 * Reports whether the register still ended with the parent at or after the version that was to install this
 * loglet. Versions only rise, so such a loglet lost its race and was never in the chain of that generation or
 * a later one.
 */
function isOutdone(candidate: LogletInfo, parent: LogletInfo | undefined): boolean {
  const { descriptor } = candidate;
  if (parent?.lastIn === undefined || descriptor === undefined) return false;
  const { generation, chainVersion: version } = descriptor;
  return compareMoments({ generation, version }, parent.lastIn) <= 0;
}
