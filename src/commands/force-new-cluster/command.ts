import type { Command } from '../../cli/app.ts';
import { evidenceFrom, parseCheckTime } from '../../cli/evidence.ts';
import type { Options } from '../../cli/options.ts';
import { shellText } from '../../core/commandLine.ts';
import { hasConsent } from '../../core/consent.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { refusal, usageError } from '../../core/errors.ts';
import { recoveryId } from '../../core/ids.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { logsIn } from '../../core/native/reconstruct/reconstruct.ts';
import { inflect, listOf, plural } from '../../core/text.ts';
import { readStoreRecord } from '../../engines/clusters/compareConfig.ts';
import { requireMembers } from '../../engines/clusters/members.ts';
import type { MetaStoreAdmin, SurvivorSource } from '../../engines/metastore/admin.ts';
import { listMembership } from '../../engines/metastore/newCluster/clusters.ts';
import type { MembersRequest } from '../../engines/metastore/newCluster/plan.ts';
import { type EtcdRemains, observeEtcd } from '../../engines/metastore/restateRemains.ts';
import { assertNoneServes } from '../../engines/metastore/stillRunning.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { PLAN_PATIENCE_MS } from '../../engines/native/observe/liveness.ts';
import { assertNotServing } from '../../engines/native/observe/usableMetaStore.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { finishPlan } from '../../plans/flow.ts';
import { waitAtMost } from '../../system/hedge.ts';
import {
  assertServersLostPromptly,
  consentFrom,
  planNewEtcd,
  rebuildRegisters,
} from '../rebuild-metastore/index.ts';
import type { App } from '../shared/app.ts';
import { openEvidence } from '../shared/openEvidence.ts';
import { observeRemains, type Remains } from './observe.ts';
import { forceNewClusterKind, planForceNewCluster } from './plan.ts';
import type { ForceNewClusterPlan } from './schema.ts';

/** `force-new-cluster`: replaces a MetaStore that has lost its majority, using a survivor and the loglets. */
export const forceNewClusterCommand: Command<App, 'force-new-cluster'> = async (app, _, options) => {
  const connection = await app.connectAny();
  await requireMembers(connection);
  if (connection.engine === 'restate') return forceRestate(app, connection, options);
  const { cluster, config } = connection;
  const rebuild = options.forCommand('rebuild-metastore');
  const evidence = evidenceFrom(app, rebuild);
  const [{ extra }, admin, record] = await Promise.all([
    openEvidence(app, connection, evidence),
    app.openMetaStoreAdmin(config),
    metaStoreTraits(config.metaStore.kind).isReplicated ? readStoreRecord(connection) : undefined,
  ]);
  const request = parseRequest(options, admin);
  const stage = app.reporter.stage('reading the surviving data');
  const given = survivorsIn(app, options);
  const checked = { ...extra, ...parseCheckTime(options) };
  const known = { metaStore: config.metaStore, record };
  const remains = await observeRemains({
    cluster,
    admin,
    given,
    known,
    replace: request.replace,
    extra: checked,
  });
  stage.done(foundText(remains));
  requireEvidence(remains);
  assertKnownMembers(request, remains);
  const plan = planForceNewCluster({
    cluster: { id: cluster.clusterId, name: cluster.name },
    remains,
    ...request,
    ...(config.tolerate && { tolerance: config.tolerate }),
    recoveryId: recoveryId(app.random.ulid()),
    consent: consentFrom(rebuild, logsIn(remains.observation)),
  });
  const assertFeasible = () =>
    Promise.all([
      assertOldStoreGone(connection, remains, plan),
      assertServersLostPromptly(cluster, plan.rebuild),
    ]);
  return finishPlan(app, connection, { plan, evidence, kind: forceNewClusterKind, assertFeasible }, options);
};

/** Refuses a plan that declares the old MetaStore destroyed while it still serves its registers. */
async function assertOldStoreGone(
  { cluster, config }: Connection,
  remains: Remains,
  plan: ForceNewClusterPlan,
): Promise<void> {
  if (plan.start === 'running' || !hasConsent([...plan.needs, ...plan.given], 'old-metastore-destroyed'))
    return;
  assertNoneServes(remains);
  // The observation covers only the members, and clients may also use other addresses.
  const endpoints = config.metaStore.kind === 'etcd' ? config.metaStore.endpoints : [];
  if (endpoints.some((url) => remains.members.every(({ clientUrl }) => clientUrl !== url)))
    await waitAtMost(cluster.clock, PLAN_PATIENCE_MS, assertNotServing(cluster.metaStore));
}

/**
 * Replaces Restate's metadata store. For etcd, a new cluster is created in private from a copy of a
 * survivor, and then grown to its full size. For the built-in store, the surviving nodes' metadata is moved
 * aside, a new store is provisioned, and the nodes join it.
 */
async function forceRestate(
  app: App,
  connection: RestateConnection,
  options: Options<'force-new-cluster'>,
): Promise<ExitCode> {
  const command = 'force-new-cluster';
  const rebuild = options.forCommand('rebuild-metastore');
  const admin = await app.openRegisterStoreAdmin(connection.config);
  if (admin === undefined) {
    const problem = 'applies only to etcd. This cluster keeps its metadata in its own nodes';
    options.refuse(['dataDir', 'snapshot', 'growTo', 'replace', 'setAside'], problem);
    return await rebuildRegisters(app, connection, rebuild, { command });
  }
  const request = parseRequest(options, admin);
  const stage = app.reporter.stage('inspecting copies of the surviving etcd data');
  const known = { metaStore: connection.config.metaStore, record: await readStoreRecord(connection) };
  const remains = await observeEtcd(admin, {
    given: survivorsIn(app, options),
    known,
    replace: request.replace,
  });
  stage.done(foundText(remains));
  assertKnownMembers(request, remains);
  const token = `${connection.config.cluster.name}-${app.random.ulid()}`;
  const newEtcd = planNewEtcd(remains, { ...request, token });
  return await rebuildRegisters(app, connection, rebuild, { command, remains, newEtcd });
}

function survivorsIn(app: App, options: Options<'force-new-cluster'>): SurvivorSource[] {
  const named = (origin: SurvivorSource['origin'], option: 'dataDir' | 'snapshot') =>
    options.texts(option).map((path): SurvivorSource => ({ origin, name: app.absolute(path) }));
  return [...named('data directory', 'dataDir'), ...named('snapshot', 'snapshot')];
}

function parseRequest(
  options: Options<'force-new-cluster'>,
  admin: Pick<MetaStoreAdmin, 'kind' | 'members'>,
): Required<MembersRequest> {
  if (admin.kind === 'file')
    options.refuse(['replace', 'setAside'], 'names a member, but a file MetaStore has none');
  // `assess` names a member by its address if the member has no name of its own.
  const toName = (word: string) =>
    admin.members.find(({ clientUrl }) => clientUrl === word || clientUrl.endsWith(`//${word}`))?.name ??
    word;
  return {
    growTo: wantedMembers(options, admin),
    replace: options.list('replace').map(toName),
    setAside: options.list('setAside').map(toName),
  };
}

/**
 * Only odd sizes are allowed: an even number of members tolerates no more failures than the odd number below
 * it.
 */
const SIZES = ['1', '3', '5', '7'] as const;

function wantedMembers(
  options: Options<'force-new-cluster'>,
  { kind, members }: Pick<MetaStoreAdmin, 'kind' | 'members'>,
): number {
  const wanted = options.oneOf('growTo', SIZES);
  if (wanted === undefined) return members.length;
  if (kind === 'file') throw usageError('--grow-to applies only to etcd; a file MetaStore has no members.');
  const growTo = Number(wanted);
  const { hasFixedSize, fullNoun } = metaStoreTraits(kind);
  if (hasFixedSize && growTo !== members.length)
    throw usageError(
      `A ${fullNoun} keeps its configured ${plural(members.length, 'member')}, ` +
        'so --grow-to cannot change their number.',
    );
  if (growTo <= members.length) return growTo;
  throw usageError(
    `--grow-to ${shellText([String(growTo)])} needs ${growTo} members in \`metaStore.members\`, ` +
      `but only ${members.length} ${inflect(members.length, 'is', 'are')} configured.`,
  );
}

function foundText({ members, survivors, serving }: Remains | EtcdRemains): string {
  const total = plural(members.length, 'member');
  if (serving.length > 0) return `${serving.length} of ${total} serving`;
  const answering = members.filter(({ state }) => state !== 'silent').length;
  const isStray = members.some(({ state }) => state === 'serves');
  const readable = survivors.filter(({ contents }) => contents !== undefined).length;
  return listOf(
    // A file MetaStore has no members.
    members.length > 0 &&
      `${answering} of ${total} reachable${answering > 0 ? `, none serving${isStray ? ' the MetaStore' : ''}` : ''}`,
    readable === 0 ? 'no readable copy' : plural(readable, 'readable copy'),
  ).join('; ');
}

function assertKnownMembers(
  { replace, setAside }: Required<MembersRequest>,
  { members, serving, unread = [], survivors }: Remains | EtcdRemains,
): void {
  const known = new Set([...members, ...listMembership(serving)].map(({ name }) => name));
  // A repeated command finds the new cluster, and no longer looks for the data that it went without.
  const isOtherData = (name: string): boolean =>
    [...unread, ...survivors].some((one) => one.name === name) ||
    (serving.length > 0 && /^(?:server|learner|member)\./.test(name));
  const unknown = [...replace, ...setAside.filter((name) => !isOtherData(name))].find(
    (name) => !known.has(name),
  );
  if (unknown === undefined) return;
  throw usageError(
    `The MetaStore has no member ${unknown}. The configuration has ${members.map(({ name }) => name).join(', ')}. ` +
      'If an earlier run has removed that member, omit its name.',
  );
}

function requireEvidence({ observation, engine, survivors }: Remains): void {
  if (engine === 'file' && !observation.registerReadable)
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message: 'The target MetaStore is unreachable.',
      hint:
        'Start an empty MetaStore at its address, ' +
        'in a new directory (see `vlog-dr serve metastore --help`), ' +
        'and pass any surviving directory of the old one with `--data-dir`.',
    });
  if (observation.servers.some(({ answer }) => answer.kind === 'answered')) return;
  throw refusal('E_UNREACHABLE', {
    message: `No LogServer is reachable${survivors.length > 0 ? ', so the surviving MetaStore data cannot be checked against the servers' : ''}.`,
    hint: 'Start the servers, check their addresses, or pass `--from-data-dir` for each dead server.',
  });
}
