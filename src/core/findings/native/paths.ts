import type { AccessFailure } from '../../evidence.ts';
import type { ServerId } from '../../ids.ts';
import { isHosted } from '../../native/logletKinds.ts';
import type { LogletInfo } from '../../native/reconstruct/logletInfo.ts';

/** Why one server cannot store entries on another. */
export type PathProblem = 'no address' | 'unreachable' | 'denied' | 'timeout' | 'other server';

/** A request that a running server denied, or answered unexpectedly. */
export interface FailedRequest {
  readonly accessFailure: AccessFailure;
  readonly detail: string;
}

/** Why a server gave no report about its peers. */
type NoReport = 'no answer' | FailedRequest;

/** What one server reported about its peers: the problem of each peer that it cannot use. */
export type PeerReport = ReadonlyMap<ServerId, PathProblem> | NoReport;

/** A connection that the sequencer on one server needs to another server. */
export interface Path {
  readonly from: ServerId;
  readonly to: ServerId;
  /** If false, the sequencer only asks the sequencer of another stripe for its tail, which readers need. */
  readonly carriesEntries: boolean;
}

export interface BrokenPath extends Path {
  readonly problem: PathProblem;
}

/** The results of probing the paths of one loglet. */
export interface Paths {
  readonly broken: readonly BrokenPath[];
  /** The paths whose sequencer could not be asked. */
  readonly unknown: readonly (Path & { readonly because: NoReport })[];
}

/**
 * Lists the paths between these members that a loglet needs. A sequencer writes to every member that holds
 * its stripe. An ensemble has no paths, because clients write to it directly.
 */
export function listPaths({ descriptor }: LogletInfo, members: readonly ServerId[]): Path[] {
  if (descriptor === undefined || isHosted(descriptor)) return [];
  const { sequencer, nodeset } = descriptor;
  const hosts = (sequencer.stripes ?? [sequencer]).map(({ serverId }) => serverId);
  const usable = nodeset.filter(({ serverId }) => members.includes(serverId));
  return [...new Set(hosts)]
    .filter((from) => members.includes(from))
    .flatMap((from) =>
      usable.flatMap(({ serverId: to, stripe }) => {
        const carriesEntries = stripe === undefined || hosts[stripe] === from;
        return to !== from && (carriesEntries || hosts.includes(to)) ? { from, to, carriesEntries } : [];
      }),
    );
}

export function judgePaths(paths: readonly Path[], reports: ReadonlyMap<ServerId, PeerReport>): Paths {
  const broken: BrokenPath[] = [];
  const unknown: Paths['unknown'][number][] = [];
  for (const path of paths) {
    const report = reports.get(path.from) ?? 'no answer';
    if (typeof report === 'string' || 'accessFailure' in report) {
      unknown.push({ ...path, because: report });
      continue;
    }
    const problem = report.get(path.to);
    if (problem !== undefined) broken.push({ ...path, problem });
  }
  return { broken, unknown };
}

/**
 * Removes the members to which one of these paths carries entries. A store that several stripes share
 * acknowledges nothing unless all of their sequencers reach it.
 */
export function withoutTargets(members: readonly ServerId[], paths: readonly Path[]): ServerId[] {
  return members.filter((id) => !paths.some(({ to, carriesEntries }) => carriesEntries && to === id));
}
