import { stringify } from 'yaml';
import { shellText } from '../../../core/commandLine.ts';

/** A voting member, as a member list of etcd or ZooKeeper has it. */
export interface Voter {
  /** `member.NAME` or `server.MYID`, which `--set-aside` takes. */
  readonly name: string;
  /** An etcd member's peer URL, or a ZooKeeper server's host. */
  readonly address: string;
  readonly clientUrl?: string;
}

/** A configured etcd member that has another peer URL in etcd's own list. */
interface Readdressed {
  readonly name: string;
  readonly memberId: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly listedUrl: string;
}

/** The members that a running etcd or ZooKeeper reports, compared with the configuration. */
export interface MemberList<Member = object> {
  /** The keys of `metaStore` that describe these members. */
  readonly settings: { readonly url?: string; readonly members: readonly Member[] };
  /** The voters that `settings` leaves out, because their client addresses are unknown. */
  readonly unlocated: readonly string[];
  /** The voters that the configuration lacks. A recovery would neither stop nor restore them. */
  readonly unconfigured: readonly string[];
  /** ZooKeeper: the configured addresses of servers that have no vote. */
  readonly nonVoters?: readonly string[];
  /** etcd: the configured members that are running, but not at their `clientUrl`. */
  readonly misdirected?: readonly string[];
  /** etcd: the client addresses of the members whose command line has `--force-new-cluster`. */
  readonly forced?: readonly string[];
  readonly readdressed?: readonly Readdressed[];
  /** It differs between any two clusters that were set up separately. */
  readonly identity: string;
  /** The client addresses of the members in `settings`, as URLs. */
  readonly addresses: readonly string[];
  /** `isRunning` is set for a ZooKeeper voter that answers at an address which the configuration lacks. */
  readonly voters: readonly (Voter & {
    readonly isConfigured: boolean;
    readonly isRunning?: true;
    readonly id?: string;
  })[];
  /** etcd: whether a configured member is not among the voters. */
  readonly lacksMembers?: boolean;
  /** As in `StoreRecord`. It is absent if etcd has no leader, or does not report it to this user. */
  readonly term?: string;
  /** As in `StoreRecord`, for the members that have answered. */
  readonly revisions?: Readonly<Record<string, string>>;
}

/** A question to one server, without a login. */
export interface AnonymousRequest {
  readonly tls: { readonly caFile?: string; readonly certFile?: string; readonly keyFile?: string };
  /** etcd only: the keys of the registers begin with this. */
  readonly prefix: string;
  readonly timeoutMs: number;
}

export interface AnonymousReply {
  readonly identity: string;
  readonly hasRegisters: boolean;
}

/** etcd keeps a member's first peer URL in its data, whatever the member's settings say later. */
export function adviseNewPeerUrl({
  memberId,
  clientUrl,
  peerUrl,
}: Omit<Readdressed, 'name' | 'listedUrl'>): string {
  const words = [
    '--endpoints',
    clientUrl,
    'member',
    'update',
    BigInt(memberId).toString(16),
    '--peer-urls',
    peerUrl,
  ];
  return `If the member listens at ${peerUrl}, run \`etcdctl ${shellText(words)}\``;
}

export function describeVoter({ name, address }: Voter): string {
  return `${name.replace(/^member\./, '')} (${address})`;
}

/** Formats each setting as one line of YAML in backticks, which can be pasted at any indentation. */
export function formatSettings(settings: MemberList['settings']): string {
  return Object.entries(settings)
    .map(([key, value]) => formatYaml(value, `${key}: `))
    .join(' and ');
}

export function formatYaml(value: unknown, key = ''): string {
  const style = { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 } as const;
  return `\`${key}${stringify(value, style).trim()}\``;
}
