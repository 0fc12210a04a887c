import { inflect, listed, listOf } from '../../../core/text.ts';
import { describeUnlistedLeft } from '../unlistedMembers.ts';
import { listKeptHosts, listRestartFaults } from './problems.ts';
import type { NewMetaStore } from './schema.ts';

/** Lists the changes that the operator must still make, so that a restart of a service or a host does not undo the recovery. */
export function listTasks(made: NewMetaStore): string[] {
  return listOf(
    ...listRestartFaults(made),
    describeUnreadSettings(made),
    describeRestartPolicies(made),
    describeLeftOut(made),
    describeUnlistedLeft(made.unread),
  );
}

/** Lists the tasks that keep the recovery from being finished, because there is evidence that a restart would undo it. */
export function listUrgentTasks(made: NewMetaStore): string[] {
  return listOf(...listRestartFaults(made), made.hasShrunk && describeUnreadSettings(made));
}

/** etcd's own instructions shrink a cluster to one member with a setting that takes effect at every start. */
function describeUnreadSettings(made: NewMetaStore): string | undefined {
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

function describeRestartPolicies({ hosts = [], hostStates = [] }: NewMetaStore): string | undefined {
  const names = hostStates
    .filter(({ state, oldData }) => state === 'voter' || oldData !== undefined)
    .filter(({ name }) => hosts.some((host) => host.name === name && host.restartPolicy !== undefined))
    .map(({ name }) => name);
  if (names.length === 0) return undefined;
  return (
    `Docker does not start ${listed(names)} after a reboot. Unless another service does, ` +
    `set the restart policy of ${inflect(names.length, 'that container', 'those containers')} to \`unless-stopped\`.`
  );
}

/** A ZooKeeper server that returns joins the new ensemble by itself, but an etcd member never does. */
function describeLeftOut({ engine, hostStates = [] }: NewMetaStore): string | undefined {
  const names = hostStates
    .filter(({ state, oldData, isListed }) => state !== 'voter' && oldData === undefined && !isListed)
    .map(({ name }) => name);
  if (engine === 'zookeeper' || names.length === 0) return undefined;
  return (
    `Keep ${listed(names)} stopped and disabled until \`vlog-dr force-new-cluster\` adds ${inflect(names.length, 'it', 'them')}. ` +
    'A member that starts from its old data or its `initial-cluster` setting belongs to another cluster, which clients could reach.'
  );
}
