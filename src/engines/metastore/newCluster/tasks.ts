import { inflect, listed, listOf } from '../../../core/text.ts';
import { describeUnlistedLeft } from '../unlistedMembers.ts';
import { describeUnreadSettings, listRestartFaults } from './problems.ts';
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
