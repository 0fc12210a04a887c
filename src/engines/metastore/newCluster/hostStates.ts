import type { MemberHost, MemberStatus } from '../admin.ts';
import { findListing, isReplica, type ServingCluster } from './clusters.ts';
import type { HostState } from './schema.ts';

/** What is known about the data of a member that does not serve the MetaStore. */
export type MemberData =
  /** The data was not inspected. */
  | { readonly kind: 'unknown' }
  /** The member has no files, or files without a single key. */
  | { readonly kind: 'none' }
  /** The member has data, but it could not be copied. */
  | { readonly kind: 'inaccessible' }
  /** The data was copied, but the engine cannot open it. */
  | { readonly kind: 'damaged' }
  /** `isUnique` means that it has keys of other applications that the MetaStore will lack. */
  | { readonly kind: 'read'; readonly otherKeys: number; readonly isUnique: boolean };

export interface HostObservation {
  readonly member: MemberStatus;
  /** Absent if the member runs on this machine. */
  readonly host: MemberHost | undefined;
  readonly data: MemberData;
}

/** `serving` is the cluster that the recovery keeps. It has no members if a new one must be created. */
export function classifyHost({ member, host, data }: HostObservation, serving: ServingCluster): HostState {
  if (member.state === 'serves') return serving.includes(member) ? 'voter' : 'own cluster';
  if (member.state === 'silent' && host?.state === 'down') return 'gone';
  if (data.kind === 'none') return 'empty';
  if (isReplica(serving, member) && findListing(serving, member)?.isLearner) return 'learner';
  return data.kind === 'read' || data.kind === 'damaged' ? 'old data' : 'not inspected';
}

/**
 * Says why replacing the member needs the operator's consent, or returns `undefined` if it does not.
 *
 * A silent member on a host that vlog-dr cannot inspect needs none in advance. The commands for that host look
 * for data themselves, and a consent would turn that check off just when the operator is mistaken.
 */
export function findRisk(
  { member, host, data }: HostObservation,
  start: 'survivor' | 'empty' | 'running',
  hasShrunk = false,
): 'unread' | 'unique keys' | 'in use' | undefined {
  switch (data.kind) {
    case 'unknown':
    case 'none':
      return undefined;
    case 'inaccessible':
      // Only the host can tell whether one of the operator's copies is of its data.
      return host?.state === 'unchecked' && start !== 'empty' ? undefined : 'unread';
    case 'damaged':
      // A member that was forced to serve alone may have missed the last writes of the others.
      return start === 'running' && !hasShrunk ? undefined : 'unread';
    case 'read':
      if (data.isUnique) return 'unique keys';
      return member.state === 'serves' && start !== 'running' ? 'in use' : undefined;
  }
}

/** A host that answers, but whose settings hide its data, may have the newest copy. A new cluster would lack it. */
export function findUnseenRisk(
  { host, data }: HostObservation,
  start: 'survivor' | 'empty' | 'running',
): 'unread' | undefined {
  const isUnseen = data.kind === 'unknown' || data.kind === 'inaccessible';
  return start !== 'running' && host?.state === 'blocked' && isUnseen ? 'unread' : undefined;
}

/**
 * A running ZooKeeper server joins the new ensemble by itself, and drops its data before the script for its host can
 * compare that with the operator's copies.
 */
export function findJoiningRisk({ member, data }: HostObservation): 'unread' | undefined {
  return member.state === 'alone' && data.kind === 'inaccessible' ? 'unread' : undefined;
}
