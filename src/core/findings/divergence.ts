import type { MetaStoreHealth } from '../codec/chain.ts';
import { nextCommand } from '../commandLine.ts';
import { inflect, listed } from '../text.ts';
import type { Finding, FindingCode } from './finding.ts';

type Members = Pick<MetaStoreHealth, 'members'>;

export const COMPARE_STOPPED =
  'stop all members, and run `vlog-dr force-new-cluster --old-metastore-destroyed`, which compares their data.';

/** The way out if it is unknown which members have the right data. */
export const WITHOUT_MAJORITY: string = `If a member is down and has its data, start it, so that it can be compared too. Otherwise ${COMPARE_STOPPED}`;

/** Reports etcd members whose data differs. Every engine that keeps its registers in etcd uses this check. */
export function findDivergence({ members }: Members): Finding[] {
  const differing = members.filter(({ differsFrom }) => differsFrom !== undefined);
  if (differing.length === 0) return [];
  const names = differing.map(({ id }) => id);
  const effect = 'Clients see different data depending on the member that they ask.';
  if (differing.some(({ differsFrom }) => differsFrom === 'others')) {
    const message =
      `The etcd members ${listed(names)} hold different data, and no majority of the members is known to ` +
      `agree. ${effect} Do not replace a single member, because it may receive the wrong data. ${WITHOUT_MAJORITY}`;
    return [{ code: 'METASTORE_DIVERGED', message }];
  }
  const message =
    `The etcd ${inflect(names.length, 'member', 'members')} ${listed(names)} ` +
    `${inflect(names.length, 'holds', 'hold')} different data than the majority, which etcd does not repair. ` +
    `${effect} Replace ${listed(names)} while the other members keep serving.`;
  const next = nextCommand('force-new-cluster', '--replace', names.join(','));
  return [{ code: 'METASTORE_DIVERGED', message, next }];
}

/**
 * These findings describe only the member that happened to answer. Their remedies would rewrite the registers
 * of that member, which hides the difference without ending it.
 */
const DEPEND_ON_MEMBER: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'METASTORE_STARTED_EMPTY',
  'METASTORE_LOST',
  'METASTORE_STALE',
  'REGISTER_UNREADABLE',
  'BACKUP_MISSING',
  'BACKUP_BEHIND',
]);

/** No other plan can be applied until the members agree again. */
export function isDivergence({ code }: { readonly code: string }): boolean {
  return code === 'METASTORE_DIVERGED';
}

/** Removes the findings that are unreliable while the members' data differs. */
export function deferToDivergence(findings: Finding[]): Finding[] {
  const divergence = findings.find(isDivergence);
  if (divergence === undefined) return findings;
  // Without an agreeing majority, replacing a missing member could spread the wrong data.
  const isUndecided = divergence.next === undefined;
  return findings.filter(
    ({ code }) => !DEPEND_ON_MEMBER.has(code) && !(isUndecided && code === 'METASTORE_DEGRADED'),
  );
}
