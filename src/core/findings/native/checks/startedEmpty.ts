import type { MetaStoreHealth } from '../../../codec/chain.ts';
import { metaStoreTraits } from '../../../metaStoreKinds.ts';
import { listed } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import { isSplit } from '../../metaStore.ts';
import type { ClusterState } from '../clusterState.ts';

type Members = Pick<MetaStoreHealth, 'members'>;

/** The revision of an etcd that was never written to. */
const FIRST_REVISION = '1';

/** An etcd that has started empty has no users, so it refuses the login and reports only its revision. */
function listEmptyWithoutUsers({ members }: Members): string[] {
  return members.flatMap(({ id, state, revision }) =>
    state === 'unreachable' && revision === FIRST_REVISION ? id : [],
  );
}

/** A cluster that has started empty keeps its own revisions when it is filled, so they cannot be raised. */
export const REFILL_EFFECT =
  'If it has started empty, other applications start without their data, and their clients must restart. If you have a copy of the old ' +
  'data, pass it to force-new-cluster with --snapshot or --data-dir instead.';

/**
 * Warns against filling a MetaStore without registers while one of its members may still have the old data. A member that has
 * joined the answering ones has only their data, so the registers were deleted from all of them.
 */
export function describeAbsentMembers({ members }: Members): string | undefined {
  const absent = members
    .filter(({ state, hasJoined }) => state === 'unreachable' && !hasJoined)
    .map(({ id }) => id);
  if (absent.length === 0) return undefined;
  return (
    `The members that answer hold no register, so they have probably started empty. ${listed(absent)} may still ` +
    'have the old data, including that of other applications. Do not start an old member: it would join the ' +
    'empty ones, and either side could overwrite or crash the other.'
  );
}

export const metaStoreStartedEmpty: Check<ClusterState> = ({ metaStore, observation, logs, unreadable }) => {
  const hasLogs = logs.some(({ rebuilt }) => rebuilt.branching.path.length > 0);
  const hasRegisters = observation.registers.length + unreadable.size > 0;
  if (!metaStoreTraits(metaStore.kind).isReplicated || !hasLogs || hasRegisters || isSplit(metaStore))
    return [];
  const message = observation.registerReadable
    ? describeAbsentMembers(metaStore)
    : describeMissingUsers(metaStore);
  return message === undefined ? [] : { code: 'METASTORE_STARTED_EMPTY', message };
};

function describeMissingUsers(metaStore: Members): string | undefined {
  const empty = listEmptyWithoutUsers(metaStore);
  if (empty.length === 0) return undefined;
  return `etcd has started empty at ${listed(empty)}, without its keys and users. No other member serves the registers.`;
}
