import { stringify } from 'yaml';

/** The members that a running etcd or ZooKeeper reports, compared with the configuration. */
export interface MemberList<Member = object> {
  /** The keys of `metaStore` that describe these members. */
  readonly settings: { readonly url?: string; readonly members: readonly Member[] };
  /** The voters that `settings` leaves out, because their client addresses are unknown. */
  readonly unlocated: readonly string[];
  /** The voters that the configuration lacks. A recovery would neither stop nor restore them. */
  readonly unconfigured: readonly string[];
  /** etcd: the configured members that are running, but not at their `clientUrl`. */
  readonly misdirected?: readonly string[];
}

/** Formats each setting as one line of YAML in backticks, which can be pasted at any indentation. */
export function formatSettings(settings: MemberList['settings']): string {
  const style = { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 } as const;
  return Object.entries(settings)
    .map(([key, value]) => `\`${key}: ${stringify(value, style).trim()}\``)
    .join(' and ');
}
