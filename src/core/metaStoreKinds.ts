import { plural } from './text.ts';
/** How the kinds of MetaStore differ, for the code that reports on them and plans their recovery. */
export interface MetaStoreTraits {
  /** The program that the members run. */
  readonly product: string;
  /** One installation, in short and in full: "this etcd", "a new etcd cluster". */
  readonly noun: string;
  readonly fullNoun: string;
  /** Whether it has members that elect a leader. */
  readonly isReplicated: boolean;
  /** Whether members that restart empty can form a majority, and overwrite the data of a survivor. */
  readonly mayElectEmptyMembers: boolean;
  /** Whether a recovery must keep the configured number of members. */
  readonly hasFixedSize: boolean;
  /** A member without a vote, and several of them. */
  readonly nonVoter: readonly [one: string, several: string];
  /** How to give such a member a vote. Absent if there is a command for it. */
  readonly promotionAdvice?: string;
  /** How to accept larger registers. */
  readonly limitAdvice: string;
  /** How a recovery keeps the old members out of the new cluster. */
  readonly isolation: string;
  /** What a recovery assumes about the old members. */
  readonly assumption: string;
  /** The state of a new member when the step that adds it ends. */
  readonly addedState: string;
  describeAddition(member: string): string;
  describeOldMember(member: string, clusterId: string): string;
  /** Warns that a new, empty cluster lacks the data of other applications. */
  describeAbandoned?(survivor: string, keys: number): string;
}

const ETCD: MetaStoreTraits = {
  product: 'etcd',
  noun: 'etcd',
  fullNoun: 'etcd cluster',
  isReplicated: true,
  mayElectEmptyMembers: false,
  hasFixedSize: false,
  nonVoter: ['a learner', 'learners'],
  limitAdvice:
    'restart each etcd member with a higher `--max-request-bytes` and set ' +
    '`metaStore.maxRequestBytes` to the same value',
  isolation:
    'restored under a new token. With --force-new-cluster the cluster id would stay the same, ' +
    'old members could join, and revision numbers would be reused for different values',
  assumption:
    'You stop any member of the old etcd cluster that returns. The LogServers refuse its generation, ' +
    'but clients that do not know the new cluster would still read old chains from it.',
  addedState: 'serves',
  describeAddition: (member) =>
    `Add ${member} as a non-voting member until it has caught up. ` +
    'Any old etcd there is stopped, and its data is moved aside.',
  describeOldMember: (member, clusterId) =>
    `${member} is an old member (etcd cluster ${clusterId}) that has come back. It cannot join, ` +
    'and the LogServers refuse its generation. Stop it: until then, clients that use it see an old chain.',
};

const ZOOKEEPER: MetaStoreTraits = {
  product: 'ZooKeeper',
  noun: 'ensemble',
  fullNoun: 'ZooKeeper ensemble',
  isReplicated: true,
  mayElectEmptyMembers: true,
  hasFixedSize: true,
  nonVoter: ['an observer', 'observers'],
  promotionAdvice: 'Make each observer a participant in ZooKeeper, or remove it from the configuration.',
  limitAdvice:
    'restart each ZooKeeper server with a higher `-Djute.maxbuffer` and set ' +
    '`metaStore.maxBufferBytes` to the same value',
  isolation: 'restored under a much higher epoch, so that no old member can win an election against it',
  assumption:
    'No majority of members is started with its old data. A single old member receives the new data when ' +
    'it joins, but an old majority could serve old chains, although the LogServers refuse its generation.',
  addedState: 'started',
  describeAddition: (member) =>
    `Stop any old ZooKeeper on ${member}, move its data aside, and start it with the new data.`,
  describeOldMember: (member) =>
    `${member} serves older data than the other members, and is not in their ensemble. Stop it, ` +
    'move its `version-2` directory aside, and start it with the `server.N` lines of the ensemble.',
  describeAbandoned: (survivor, keys) =>
    `${survivor} holds ${plural(keys, 'znode')} outside the MetaStore's path. The new ensemble starts without them.`,
};

const KINDS: Readonly<Record<string, MetaStoreTraits>> = { etcd: ETCD, zookeeper: ZOOKEEPER };

/** A file MetaStore can be restored from the survivors of an etcd, so its plans use etcd's words. */
const UNREPLICATED: MetaStoreTraits = { ...ETCD, isReplicated: false };

export function metaStoreTraits(kind: string | undefined): MetaStoreTraits {
  return KINDS[kind ?? ''] ?? UNREPLICATED;
}
