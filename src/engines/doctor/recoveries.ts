import type { AnyConfig } from '../../config/config.ts';
import { shellText } from '../../core/commandLine.ts';
import { asFailure, DrError, ignorePortError, reasonOf } from '../../core/errors.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { listed } from '../../core/text.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import { type Comparison, compareConfig } from '../clusters/compareConfig.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import type { Drivers } from '../clusters/drivers.ts';
import { requireMembers } from '../clusters/members.ts';
import type { MetaStoreAdmin } from '../metastore/admin.ts';
import { describeVoter } from '../metastore/memberList/memberList.ts';
import { listUnknownVoters } from '../metastore/unlistedMembers.ts';
import type { RestateConnection } from '../restate/connection.ts';
import { checkMemberHosts } from './members.ts';
import { type DoctorCheck, failed, passed, preventing, type Recovery, warned } from './result.ts';

type Deps = Pick<Drivers, 'openMetaStoreAdmin' | 'openRegisterStoreAdmin'>;

const CLUSTER = 'The cluster, compared with the configuration';
const MEMBERS = "The MetaStore's members";
const OF_MEMBERS: readonly Recovery[] = ['lost-majority', 'lost-member'];

/** Runs the preconditions that only a recovery has, which everyday commands would never reveal. */
export async function checkRecoveries(deps: Deps, connection: AnyConnection): Promise<DoctorCheck[]> {
  const { config } = connection;
  const comparing = compareConfig(connection);
  const checks = await Promise.all([
    comparing.then(({ differences }) =>
      differences.flatMap(({ subject, message }) => (subject === 'members' ? [] : failed(CLUSTER, message))),
    ),
    metaStoreTraits(config.metaStore.kind).isReplicated ? checkNewCluster(deps, connection, comparing) : [],
    checkEtcdUser(config),
    connection.engine === 'restate' ? checkTemporaryNode(connection) : [],
  ]);
  return checks.flat();
}

async function checkNewCluster(
  deps: Deps,
  connection: AnyConnection,
  comparing: Promise<Comparison>,
): Promise<DoctorCheck[]> {
  const { config } = connection;
  try {
    await requireMembers(connection);
    const admin = await (config.driver === 'native'
      ? deps.openMetaStoreAdmin(config)
      : deps.openRegisterStoreAdmin(config));
    if (admin === undefined) return [];
    const programs = `Programs for a private ${metaStoreTraits(admin.kind).product}`;
    const [members, hosts, installed] = await Promise.all([
      comparing.then((comparison) => judgeMembers(config, comparison, admin)),
      checkMemberHosts(config, async () => admin),
      runCheck(programs, async () => passed(programs, await admin.checkPrograms())),
    ]);
    return [
      ...[members, ...hosts].map((one) => preventing(one, ...OF_MEMBERS)),
      preventing(installed, 'lost-majority'),
    ];
  } catch (error) {
    return [preventing(describeFailure(MEMBERS, error), ...OF_MEMBERS)];
  }
}

/** Nothing else uses the members' addresses before a recovery, so a mistake in them would go unnoticed. */
export async function judgeMembers(
  { metaStore }: AnyConfig,
  { differences, failure, record, unrecorded }: Comparison,
  admin: Pick<MetaStoreAdmin, 'kind' | 'members' | 'inspectHosts'>,
): Promise<DoctorCheck> {
  const messages = differences.flatMap(({ subject, message }) => (subject === 'members' ? message : []));
  if (messages.length > 0) return failed(MEMBERS, messages.join(' '));
  if (failure !== undefined) return describeFailure(MEMBERS, failure);
  // After an ensemble has grown by restarts, its first server may still publish the old list.
  const hosts = admin.kind === 'zookeeper' ? await admin.inspectHosts() : [];
  const inSettings = hosts.map(({ voters = [] }) => voters);
  const others =
    hosts.length === 0
      ? []
      : listUnknownVoters({ metaStore, record: unrecorded ?? record }, inSettings).map(describeVoter);
  if (others.length > 0)
    return failed(
      MEMBERS,
      `The servers' settings list ${listed(others)}, but the configuration does not. ` +
        'Add every server to `metaStore.url` and `metaStore.members`.',
    );
  const { product } = metaStoreTraits(admin.kind);
  return passed(MEMBERS, `${listed(admin.members.map(({ name }) => name))}; ${product} lists no other voter`);
}

async function checkEtcdUser({ metaStore, timeouts }: AnyConfig): Promise<DoctorCheck[]> {
  if (metaStore.kind !== 'etcd' || metaStore.username === undefined) return [];
  const { username } = metaStore;
  const check = `etcd user ${username}`;
  const { hasRootRole } = await import('../metastore/etcd/rootRole.ts');
  const grant = shellText(['etcdctl', 'user', 'grant-role', username, 'root']);
  const problem =
    'it may neither take a snapshot nor change the members, and no role can be granted once the majority is ' +
    `lost. On the machine for recoveries, configure a user with the role root, or run \`${grant}\``;
  const result = await runCheck(check, async () =>
    (await hasRootRole(metaStore, username, timeouts.requestMs))
      ? passed(check, 'has the role root')
      : failed(check, problem),
  );
  return [preventing(result, ...OF_MEMBERS)];
}

/** Earlier states of objects are read by replaying the record archive in a node on this machine. */
async function checkTemporaryNode({ backups, fingerprint }: RestateConnection): Promise<DoctorCheck[]> {
  if (backups === undefined || fingerprint === undefined) return [];
  const archive = new RecordArchive(backups.repository, fingerprint);
  if ((await ignorePortError(() => archive.isEmpty())) !== false) return [];
  const check = 'Program for a temporary Restate node';
  const { checkServerProgram } = await import('../restate/nodes/local.ts');
  return [
    preventing(await runCheck(check, async () => passed(check, await checkServerProgram())), 'objects'),
  ];
}

function runCheck(check: string, run: () => Promise<DoctorCheck>): Promise<DoctorCheck> {
  return run().catch((error: unknown) => describeFailure(check, error));
}

/** A MetaStore that does not answer prevents no recovery, but it leaves the precondition unknown. */
function describeFailure(check: string, error: unknown): DoctorCheck {
  const failure = asFailure(error);
  if (failure instanceof DrError) return failed(check, `${failure.problem} ${failure.hint}`);
  return failure.failure === 'denied'
    ? failed(check, failure.message)
    : warned(check, `not checked. ${reasonOf(failure)}`);
}
