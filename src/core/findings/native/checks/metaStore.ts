import { nextCommand } from '../../../commandLine.ts';
import { metaStoreTraits } from '../../../metaStoreKinds.ts';
import { describeWaysForward, measureRegister } from '../../../native/registerSize.ts';
import { inflect, listed, plural } from '../../../text.ts';
import { describeNonVoters, findStandalone, listVoters } from '../../../voters.ts';
import type { Check } from '../../finding.ts';
import { adviseOnMembers, describeUnusable, findFilling, findSplit } from '../../metaStore.ts';
import type { ClusterState } from '../clusterState.ts';
import { outdated } from '../outdated.ts';
import { eachLog } from './each.ts';

const metaStoreDegraded: Check<ClusterState> = ({ metaStore, observation }) => {
  if (metaStore.health === 'lost' && observation.registerReadable) {
    const message =
      'The MetaStore answered one read and failed another. ' +
      'It may be electing a leader: run `vlog-dr assess` again.';
    return { code: 'METASTORE_DEGRADED', playbook: null, next: nextCommand('doctor'), message };
  }
  if (metaStore.health !== 'degraded') return [];
  const standalone = findStandalone(metaStore.members);
  if (standalone !== undefined) {
    const message =
      `${standalone.id} runs as a standalone ZooKeeper server, so it has the only copy of its writes. ` +
      'The other members cannot join it, and would form a second MetaStore if they returned. ' +
      'Restore the `server.N` lines of all members in its `zoo.cfg`, and stop it. ' +
      'Then run `vlog-dr force-new-cluster`, which builds a new ensemble from its data.';
    return { code: 'METASTORE_DEGRADED', playbook: null, next: nextCommand('force-new-cluster'), message };
  }
  // etcd's own member list decides the size of the majority. The configuration may name members that were
  // removed.
  const members = listVoters(metaStore.members);
  const listedByEtcd = metaStore.members.filter(({ isMember }) => isMember !== false).map(({ id }) => id);
  const gone = members
    .filter(({ state, obstacle }) => state === 'unreachable' && obstacle === undefined)
    .map(({ id }) => id);
  const strays = metaStore.members.filter(({ isMember }) => isMember === false).map(({ id }) => id);
  const sentences = [
    gone.length > 0 &&
      `The MetaStore is working, but ${listed(gone)} of its ${members.length} members ` +
        `${inflect(gone.length, 'is', 'are')} unavailable. Another failure may stop it.`,
    strays.length > 0 &&
      `The configuration names ${listed(strays)}, but etcd's member list has only ` +
        `${listed(listedByEtcd)}. Add the missing members to etcd, or remove them from \`metaStore.endpoints\` and \`metaStore.members\`.`,
    describeUnusable(metaStore),
    describeNonVoters(metaStore),
  ];
  return {
    code: 'METASTORE_DEGRADED',
    ...adviseOnMembers(metaStore),
    message: sentences.filter(Boolean).join(' '),
  };
};

/**
 * Warns from half of the size limit on, which leaves time to raise the limit before a reconfiguration needs
 * it.
 */
const registerFilling = eachLog(({ logId, register }, { observation: { registerLimit } }) => {
  const size = register && measureRegister(register, registerLimit);
  if (register === undefined || size === undefined || registerLimit === undefined) return [];
  const percent = Math.floor((100 * size.sizeBytes) / size.limitBytes);
  const effect = size.isFull
    ? 'The log cannot be reconfigured, so one failed server can stop its appends.'
    : 'Once it is full, the log cannot be reconfigured.';
  return {
    code: 'REGISTER_FILLING',
    ...(size.isFull && { severity: 'critical' as const }),
    message:
      `The chain of log ${logId} has ${plural(register.segments.length, 'segment')}, ` +
      `and takes ${percent}% of the ${size.limitBytes} bytes that the MetaStore accepts. ` +
      `${effect} ${describeWaysForward(registerLimit)} Trimming the log also makes room.`,
  };
});

/** An empty register for a log that once had a chain means a lost MetaStore, not a new log. */
const metaStoreLost = eachLog(({ logId, register, rebuilt, snapshot }, { observation, unreadable }) => {
  if (!observation.registerReadable) return [];
  const { path } = rebuilt.branching;
  if (register !== undefined || path.length === 0 || unreadable.has(logId)) return [];
  const exist = `${plural(path.length, 'segment')} of the log ${inflect(path.length, 'exists', 'exist')}`;
  const { lost, possiblyLost } = rebuilt.loss;
  const entries =
    lost.length + possiblyLost.length === 0
      ? 'No entries were lost with it. Do not create the log again.'
      : 'The servers that answer may not hold all of its entries. Do not create the log again.';
  return {
    code: 'METASTORE_LOST',
    ...(snapshot !== undefined && { playbook: 'metastore-lost-backup' }),
    message:
      `The register of log ${logId} is empty, but ${exist}. ` +
      `Its chain can be rebuilt (verdict: ${rebuilt.verdict}). ${entries}`,
  };
});

/**
 * Reports a register that does not hold the newest chain of its log: a backup was restored over it, or a
 * recovery did not reach it.
 */
const metaStoreStale = eachLog(({ register, rebuilt }, { observation }) => {
  const found = register && outdated(register, observation, rebuilt);
  return found === undefined ? [] : [{ code: 'METASTORE_STALE', message: found.message }];
});

const metaStoreUnreachable: Check<ClusterState> = ({ observation, metaStore, logs }) => {
  if (observation.registerReadable || metaStore.accessFailure !== undefined) return [];
  if (describeUnusable(metaStore) !== undefined) return [];
  const voters = listVoters(metaStore.members);
  const running = voters.filter(({ state }) => state === 'ok').map(({ id }) => id);
  const { length } = voters;
  const { mayElectEmptyMembers, fullNoun } = metaStoreTraits(metaStore.kind);
  if (mayElectEmptyMembers && running.length > 0 && 2 * running.length <= length)
    return {
      code: 'METASTORE_UNREACHABLE',
      next: nextCommand('force-new-cluster'),
      message:
        `The ${fullNoun} has no quorum: of its ${length} members, ` +
        `only ${listed(running)} ${inflect(running.length, 'answers', 'answer')}. ` +
        'If the others can be started with their data, start them, and nothing is lost. ' +
        'Do not start them empty, because they could overwrite the surviving data. ' +
        'Meanwhile, clients continue with their cached chains, and no log can be reconfigured.',
    };
  const why = metaStore.problem === undefined ? '' : ` (${metaStore.problem})`;
  const nonVoters = metaStore.members.filter(({ isVoter }) => isVoter === false).map(({ id }) => id);
  const noVote =
    nonVoters.length === 0
      ? ''
      : ` ${listed(nonVoters)} ${inflect(nonVoters.length, 'has', 'have')} no vote, ` +
        'and cannot help to form a majority.';
  return {
    code: 'METASTORE_UNREACHABLE',
    // A file MetaStore is one process with one directory, so the playbook for a lost majority does not apply.
    ...(metaStore.kind === 'file' && {
      playbook: isBackedUp(logs) ? 'metastore-lost-backup' : 'metastore-lost',
    }),
    message:
      `The MetaStore does not answer${why}.` +
      `${noVote} If it is only stopped or has moved, start it or correct its address, and nothing is lost. ` +
      'Meanwhile, clients continue with their cached chains, and no log can be reconfigured.',
  };
};

function isBackedUp(logs: ClusterState['logs']): boolean {
  return logs.some((log) => log.snapshot !== undefined);
}

const registerUnreadable: Check<ClusterState> = ({ unreadable, logs }) =>
  [...unreadable].map(([logId, problem]) => ({
    code: 'REGISTER_UNREADABLE',
    logId,
    ...(isBackedUp(logs) && { playbook: 'metastore-lost-backup' }),
    message:
      `The register of log ${logId} exists, but cannot be read (${problem}). ` +
      'Clients continue to append and read with their cached chain, but the log cannot be reconfigured.',
  }));

export const metaStoreChecks: readonly Check<ClusterState>[] = [
  ({ metaStore }) => findSplit(metaStore),
  metaStoreDegraded,
  ({ metaStore }) => findFilling(metaStore),
  registerFilling,
  metaStoreLost,
  metaStoreStale,
  metaStoreUnreachable,
  registerUnreadable,
];
