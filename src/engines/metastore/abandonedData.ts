import { shellText } from '../../core/commandLine.ts';
import { refusal } from '../../core/errors.ts';
import type { StoreRecord } from '../../repository/checks/storeRecord.ts';
import type { MemberHost, MemberStatus } from './admin.ts';

/** A stopped member, and the revision in the directory that the configuration names for it. */
export interface StoppedMember {
  readonly member: Pick<MemberStatus, 'name' | 'clientUrl' | 'peerUrl'>;
  readonly host: MemberHost | undefined;
  /** Absent unless the directory holds registers. */
  readonly revision: string | undefined;
}

/**
 * Refuses a directory that is older than its member was at the last backup. The member has probably moved to
 * another directory, which holds the latest data, and which it would use instead of the new data.
 */
export function assertNotAbandoned(stopped: readonly StoppedMember[], record: StoreRecord | undefined): void {
  for (const one of stopped) {
    const sign = record && findSign(one, record);
    if (sign === undefined) continue;
    const { name } = one.member;
    const setting = record?.kind === 'etcd' ? '`dataDir`' : '`configFile` and any `dataDir`';
    throw refusal('E_NODE_CONTROL', {
      message: `${name} has probably stopped using ${one.host?.dataDir}: ${sign}.`,
      hint:
        `Correct the ${setting} of every member that has moved, and plan again. If the directory is right and its ` +
        `later data is lost, add \`--replace ${shellText([name])}\`. To use the older data, also pass a copy of it with --data-dir.`,
      context: { member: name },
    });
  }
}

function findSign({ member, host, revision }: StoppedMember, record: StoreRecord): string | undefined {
  const recorded = record.revisions?.[record.kind === 'etcd' ? member.clientUrl : member.peerUrl];
  if (host?.assumed === undefined || recorded === undefined) return undefined;
  const { clusterId, writtenAt = Infinity } = host.assumed;
  // A cluster that no backup has seen may also be newer than the record, as after a recovery.
  const isEarlier = (id: string) =>
    record.earlierIdentities?.includes(id) || writtenAt < (record.identifiedAt ?? 0);
  if (clusterId !== undefined && clusterId !== record.identity && isEarlier(clusterId))
    return 'the data there belongs to an earlier cluster than the one that the member served at the last backup';
  const isComparable = record.kind === 'zookeeper' || clusterId === record.identity;
  if (!isComparable || revision === undefined || BigInt(revision) >= BigInt(recorded)) return undefined;
  return `the data there ends at revision ${revision}, but the member had reached ${recorded} at the last backup`;
}
