import { shellText } from '../../../core/commandLine.ts';
import { metaStoreTraits } from '../../../core/metaStoreKinds.ts';
import type { MissingInput } from '../../../core/missingInput.ts';
import { inflect, listed, listOf, plural } from '../../../core/text.ts';
import type { MemberHost } from '../admin.ts';
import type { NewMetaStore, PlannedHost } from './schema.ts';

/** The sentences with which a plan explains the states of the hosts. */

export function describeHostProblems(made: NewMetaStore): string[] {
  const { hostStates = [], postponed = [], unread = [], survivors } = made;
  return listOf(
    askForData(made),
    ...unread.map(
      ({ name, problem, isVoter }) =>
        `${problem} To continue without ${isVoter ? 'it' : 'the original'}, add \`${shellText(['--set-aside', name])}\`.`,
    ),
    ...hostStates.map((host) => describeRisk(made, host)),
    ...hostStates.map((host) => describeUnchanged(made, host)),
    ...listRestartFaults(made),
    ...describeUnconfigured(made),
    ...survivors.filter(({ isNotRestored }) => isNotRestored).map((one) => describeNotRestored(made, one)),
    postponed.length > 0 && describePostponed(postponed),
  );
}

/**
 * The faults that an inspection has found on the hosts of serving members. A member that is replaced needs no such
 * warning, because its service is enabled, and a host with an obstacle is not used.
 */
export function listRestartFaults(made: NewMetaStore): string[] {
  return listKeptHosts(made).flatMap(({ name, state, obstacle, service, isEnabled }) => {
    if (state === 'blocked')
      return `Correct ${name} before it restarts, because it may not rejoin (${obstacle}).`;
    return isEnabled === false ? `Enable ${service} of ${name}, which would not start after a reboot.` : [];
  });
}

/** Lists the tasks that keep the recovery from being finished, because there is evidence that a restart would undo it. */
export function listUrgentTasks(made: NewMetaStore): string[] {
  return listOf(...listRestartFaults(made), made.hasShrunk && describeUnreadSettings(made));
}

/** etcd's own instructions shrink a cluster to one member with a setting that takes effect at every start. */
export function describeUnreadSettings(made: NewMetaStore): string | undefined {
  const [host] = listKeptHosts(made);
  const isAlone = made.members.some(({ name, peers }) => name === host?.name && peers?.length === 1);
  // An inspection reports the quota whenever it has found etcd's settings.
  const isUnread = host !== undefined && host.state !== 'blocked' && host.quotaBytes === undefined;
  if (made.engine === 'zookeeper' || !isAlone || !isUnread) return undefined;
  return (
    `Check that the settings of ${host.name}, which vlog-dr could not read, do not include \`force-new-cluster\`. ` +
    'With that setting, it would leave the cluster at its next start.'
  );
}

function listKeptHosts({ hosts = [], serving }: NewMetaStore): MemberHost[] {
  return hosts.filter((host) => serving.some(({ name }) => name === host.name));
}

function describeNotRestored(
  { members, survivors, hosts = [] }: NewMetaStore,
  { name, otherKeys }: NewMetaStore['survivors'][number],
): string {
  const notRestored = `${name} holds ${plural(otherKeys, 'key')} of other applications, but is not restored`;
  const chosen = survivors.find((one) => one.chosen && one.origin !== 'member');
  if (chosen !== undefined)
    return listOf(
      `${notRestored}, because ${chosen.name} is newer. To restore it instead, omit ${chosen.name}.`,
      hosts.some(({ state }) => state === 'unchecked') &&
        'Otherwise the script for its host needs --set-aside.',
    ).join(' ');
  const replaceAll = shellText(['--replace', members.map((member) => member.name).join(',')]);
  return (
    `${notRestored}, because the ` +
    `MetaStore has other data. To restore it instead, stop all members and add \`${replaceAll}\`.`
  );
}

export function describePostponed(names: readonly string[]): string {
  return (
    `The MetaStore serves without ${names.join(', ')}, and so tolerates fewer failures. Run ` +
    `\`vlog-dr force-new-cluster\` again when ${inflect(names.length, 'that member', 'those members')} can be added.`
  );
}

/** The members that the operator replaces with printed commands, although vlog-dr has not seen their data. */
export function listUninspected({ hostStates = [], hosts = [] }: NewMetaStore): string[] {
  const isUnchecked = (name: string) =>
    hosts.some((host) => host.name === name && host.state === 'unchecked');
  return hostStates
    .filter(({ state, oldData }) => state === 'not inspected' && oldData === 'unexpected')
    .map(({ name }) => name)
    .filter(isUnchecked);
}

function askForData(made: NewMetaStore): string | undefined {
  const names = listUninspected(made);
  const snapshot = made.survivors.find(({ chosen, origin }) => chosen && origin === 'snapshot');
  if (snapshot !== undefined && names.length > 0)
    return (
      `${snapshot.name} lacks the writes that followed it, including the last ones in the log of its member. ` +
      `If the data directory of ${names.join(' or ')} survives, stop that member, and pass a copy with --data-dir.`
    );
  if (made.start !== 'empty' || names.length === 0) return undefined;
  return (
    `The new ${metaStoreTraits(made.engine).noun} would start without the data of other applications, but ` +
    `${names.join(', ')} may still have it: a member without a majority may answer no request. ` +
    'If one of these hosts has data, stop its member, copy its data directory to this machine with its ' +
    'log files, and pass the copy with --data-dir.'
  );
}

/** The ZooKeeper servers without a quorum whose data only the operator can reach. */
export function listRunningUnread({ engine, members, hosts = [], hostStates = [] }: NewMetaStore): string[] {
  if (engine !== 'zookeeper') return [];
  return hostStates
    .filter(({ risk }) => risk === 'unread')
    .map(({ name }) => name)
    .filter((name) => members.some((one) => one.name === name && one.state === 'alone'))
    .filter((name) => hosts.some((one) => one.name === name && one.state === 'unchecked'));
}

const WHERE_IS_THE_COPY = "Where on this machine is a copy of a surviving member's data directory?";

/** The copies that the operator may have, if the plan could not read the data on the members' hosts. */
export function listMissingCopies(made: NewMetaStore, isRefilled = false): MissingInput[] {
  const running = made.members.filter(({ name }) => made.unread?.some((one) => one.name === name));
  if (running.length > 0)
    return [
      {
        flag: '--data-dir',
        question: `Stop ${listed(running.map(({ name }) => name))} before you copy. ${WHERE_IS_THE_COPY}`,
        ifOmitted:
          'You need no copy if no other application uses this etcd. Otherwise its last writes may be lost.',
      },
    ];
  const lacksOldData = made.start === 'empty' || isRefilled;
  if (!lacksOldData) return [];
  if (made.hosts === undefined) return [];
  const toStop = listRunningUnread(made);
  const ifOmitted = 'Without a copy, the data of other applications is lost.';
  return listOf(
    listUninspected(made).length > 0 && {
      flag: '--data-dir',
      question: listOf(
        toStop.length > 0 && `Stop ${listed(toStop)} before you copy.`,
        WHERE_IS_THE_COPY,
      ).join(' '),
      ifOmitted,
    },
    { flag: '--snapshot', question: 'Where on this machine is a snapshot of the old MetaStore?', ifOmitted },
  );
}

function describeRisk(made: NewMetaStore, host: PlannedHost): string | undefined {
  const { name, risk, otherKeys = 0, defect, state } = host;
  const consent = `\`${shellText(['--set-aside', name])}\``;
  const isSeen = made.hosts?.find((one) => one.name === name)?.state !== 'blocked';
  switch (risk) {
    case undefined:
      return undefined;
    case 'unread':
      if (listRunningUnread(made).includes(name))
        return (
          `${name} is running, and would drop its data when it joins the new ensemble. Stop it, and pass a copy ` +
          `of any data that it has with --data-dir. Or give up that data with ${consent}.`
        );
      return (
        `${name} ${isSeen ? 'holds' : 'may hold'} data that could not be read, and that may exist nowhere else. ` +
        `Fix the cause, or set that data aside with ${consent}.`
      );
    case 'unique keys':
      return listOf(
        `${name} holds ${plural(otherKeys, 'key')} of other applications, and the MetaStore will not have all of them in that form.`,
        made.start === 'empty' && state === 'own cluster' && `To keep its data, stop ${name} and plan again.`,
        // The comparison of the survivors says why the other one was chosen, and when to overrule that.
        made.start !== 'empty' &&
          !made.caveats?.some((one) => one.startsWith(`${name} holds `)) &&
          `To start from its data instead, stop all members, and name the others with --replace.`,
        `With ${consent}, its data is set aside.`,
      ).join(' ');
    case 'in use':
      return (
        `${name} serves a cluster that cannot be kept, because ${defect ?? 'it has no registers'}. ` +
        `Whatever its clients write during the recovery is lost. Stop ${name} first, or accept that with ${consent}.`
      );
  }
}

/** Why a plan leaves a host as it is, although the operator may expect a change. */
type UnchangedReason =
  | 'still serves'
  | 'uncontrolled'
  | 'uncontrolled, data unused'
  | 'unreachable'
  | 'not serving';

/** Returns `undefined` if the host is changed, or needs no explanation. */
function findUnchangedReason(made: NewMetaStore, host: PlannedHost): UnchangedReason | undefined {
  const { start, replace = [], postponed = [], hosts = [], members } = made;
  const { name, state } = host;
  if (host.oldData !== undefined) return undefined;
  if (state === 'voter') return replace.includes(name) ? 'still serves' : undefined;

  const hasObstacle = hosts.find((one) => one.name === name)?.obstacle !== undefined;
  const blocksNewCluster = hasObstacle && start !== 'running';
  if (blocksNewCluster) return state === 'old data' ? 'uncontrolled' : 'uncontrolled, data unused';
  if (postponed.includes(name)) return hasObstacle ? 'uncontrolled' : undefined;

  const shouldVote = host.isListed && state !== 'learner';
  if (!shouldVote) return undefined;
  const member = members.find((one) => one.name === name);
  // A caveat of the plan describes such a member.
  if (member?.isDiverged) return undefined;
  return member?.state === 'silent' ? 'unreachable' : 'not serving';
}

function describeUnchanged(made: NewMetaStore, host: PlannedHost): string | undefined {
  const { name } = host;
  switch (findUnchangedReason(made, host)) {
    case undefined:
      return undefined;
    case 'still serves':
      return `${name} is not replaced, because it serves the MetaStore.`;
    case 'uncontrolled':
      return describeObstacle(made, name);
    case 'uncontrolled, data unused':
      return `${describeObstacle(made, name)} Any data on its host is not used.`;
    case 'unreachable':
      return describeAbsentMember(made, name, 'is unreachable');
    case 'not serving':
      return describeAbsentMember(made, name, 'does not serve the MetaStore');
  }
}

function describeObstacle({ hosts = [] }: NewMetaStore, name: string): string {
  const host = hosts.find((one) => one.name === name);
  return `Cannot control ${name} through ${host?.through}: ${host?.obstacle}.`;
}

function describeAbsentMember(made: NewMetaStore, name: string, symptom: string): string {
  const { members, engine, postponed = [] } = made;
  const member = members.find((one) => one.name === name);
  const blocksAdditions = postponed.length > 0 && engine !== 'zookeeper';
  return listOf(
    `${name} at ${member?.clientUrl} ${symptom}.`,
    'The other members have a majority.',
    `Start it, or add \`${shellText(['--replace', name])}\` if its data is lost.`,
    blocksAdditions && 'Until then, etcd accepts no new member.',
  ).join(' ');
}

function describeUnconfigured({ unconfigured = [], hostStates = [] }: NewMetaStore): string[] {
  if (hostStates.every(({ state }) => state === 'voter')) return [];
  return unconfigured.map(
    ({ name, peerUrls }) =>
      `etcd lists ${name} at ${peerUrls.join(', ')}, but the configuration does not. ` +
      `If that member is lost, add \`${shellText(['--replace', name])}\` to make room for another.`,
  );
}

export function listHostAssumptions(made: NewMetaStore): string[] {
  const names = listUninspected(made);
  const isGrowing = made.start !== 'running' && made.engine !== 'zookeeper' && made.additions.length > 0;
  const unused = made.survivors.filter(
    ({ otherKeys, isNotRestored }) => made.start === 'running' && otherKeys > 0 && !isNotRestored,
  );
  return listOf(
    names.length > 0 &&
      `The ${inflect(names.length, 'host', 'hosts')} of ${names.join(', ')} ${inflect(names.length, 'has', 'have')} ` +
        'the directories in the plan, and no data that you have not passed. The script for each host checks both first.',
    names.length > 0 &&
      isGrowing &&
      'All hosts are installed. If they are not, use `--grow-to 1` now, and repeat the command without it later.',
    made.engine === 'zookeeper' &&
      made.start !== 'running' &&
      (made.hosts ?? []).some(({ state }) => state === 'unchecked') &&
      'The ensemble has no observer with later data. An observer drops its data when it joins the new ensemble, ' +
        'so pass a copy of it with --data-dir.',
    unused.length > 0 &&
      'The serving MetaStore has the current data of other applications. Their keys in ' +
        `${unused.map(({ name }) => name).join(', ')} are not restored.`,
  );
}
