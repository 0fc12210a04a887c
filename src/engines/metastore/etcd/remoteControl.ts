import type { MemberConfig } from '../../../config/members.ts';
import { scriptText } from '../../../core/commandLine.ts';
import type { MemberHosts } from '../hosts/memberHosts.ts';
import type { NewData } from '../hosts/product.ts';
import type { Run } from '../workDir.ts';
import { encodeJoiningLog, FIRST_WAL_FILE } from './identity.ts';
import { initialCluster, type Joining, type MemberControl, type SavedCluster } from './options.ts';

/** A member that keeps its old log elsewhere would start from that log. */
const REQUIRE_OWN_LOG =
  '[ -z "$file" ] || [ -d "$data/member/wal" ] || fail "member/wal is missing; set the walDir of each member"';

/** Gives members on other machines their new data. */
export class RemoteControl implements MemberControl {
  readonly #hosts: MemberHosts;

  constructor(hosts: MemberHosts) {
    this.#hosts = hosts;
  }

  /** A stopped service proves nothing, because its host may have replaced one that still runs. */
  async hasEnded(): Promise<boolean> {
    return false;
  }

  patience({ name }: MemberConfig): ReturnType<MemberControl['patience']> {
    return this.#hosts.patience(name);
  }

  /** The host's own etcd restores the snapshot, so that the files have the format of its version. */
  startRestored(
    member: MemberConfig,
    run: Run,
    { file, token, founders }: SavedCluster,
  ): Promise<string | undefined> {
    const flags = [
      ...['--name', member.name, '--initial-advertise-peer-urls', member.peerUrl],
      ...['--initial-cluster', initialCluster(founders), '--initial-cluster-token', token],
    ];
    return this.#replace(member, run, {
      input: file,
      check: ({ isLogDirUnknown }) => (isLogDirUnknown ? [REQUIRE_OWN_LOG] : []),
      prepare: ({ programDir = '/usr/local/bin' }) => [
        `PATH=$PATH:${scriptText([programDir])}`,
        'said=$(ETCDCTL_API=3 "$(command -v etcdutl || echo etcdctl)" snapshot restore $input --data-dir $new/restored ' +
          `${scriptText(flags)} 2>&1) || fail "$said"`,
        'mv $new/restored/member $new',
      ],
    });
  }

  startJoining(
    member: MemberConfig,
    run: Run,
    { memberId, clusterId }: Joining,
  ): Promise<string | undefined> {
    const log = encodeJoiningLog(memberId, clusterId).toString('base64');
    return this.#replace(member, run, {
      prepare: () => [
        'mkdir -m 700 $new/member $new/member/wal',
        `echo ${log} | base64 -d >$new/member/wal/${FIRST_WAL_FILE}`,
      ],
    });
  }

  #replace(
    { name }: MemberConfig,
    run: Run,
    data: Pick<NewData, 'input' | 'check' | 'prepare'>,
  ): Promise<string | undefined> {
    const complete: NewData = {
      ...data,
      prepare: (layout) => [
        // etcd locks its database, so this detects a member that runs outside the service that was stopped.
        '[ ! -e member/snap/db ] || ! command -v flock >/dev/null || flock -n member/snap/db true || fail "etcd still runs"',
        ...data.prepare(layout),
      ],
      finish: () => ['[ -z "$logs" ] || { mv $new/member/wal/*.wal "$logs"; rm -r $new/member/wal; }'],
      remarks: [],
    };
    return this.#hosts.replace(name, complete, run);
  }
}
