import type { Command } from '../../cli/app.ts';
import { evidenceFrom, parseCheckTime } from '../../cli/evidence.ts';
import type { Options } from '../../cli/options.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { refusal, usageError } from '../../core/errors.ts';
import { recoveryId } from '../../core/ids.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { logsIn } from '../../core/reconstruct/reconstruct.ts';
import { inflect, listOf, plural } from '../../core/text.ts';
import type { MetaStoreAdmin, SurvivorSource } from '../../engines/metastore/admin.ts';
import { type EtcdRemains, observeEtcd } from '../../engines/metastore/survivors.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../app.ts';
import { openEvidence } from '../openEvidence.ts';
import { consentFrom, planNewEtcd, rebuildRegisters } from '../rebuild-metastore/index.ts';
import { forceNewClusterKind, planForceNewCluster } from './apply.ts';
import { observeRemains, type Remains } from './observe.ts';

/** `force-new-cluster`: replaces a MetaStore that has lost its majority, using a survivor and the loglets. */
export const forceNewClusterCommand: Command<App, 'force-new-cluster'> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return forceRestate(app, connection, options);
  const { cluster, config } = connection;
  const rebuild = options.forCommand('rebuild-metastore');
  const evidence = evidenceFrom(app, rebuild);
  const [{ extra }, admin] = await Promise.all([
    openEvidence(app, connection, evidence),
    app.openMetaStoreAdmin(config),
  ]);
  const growTo = wantedMembers(options, admin);
  const stage = app.reporter.stage('inspecting copies of the surviving data');
  const given = survivorsIn(app, options);
  const checked = { ...extra, ...parseCheckTime(options) };
  const remains = await observeRemains({ cluster, admin, given, extra: checked });
  stage.done(foundText(remains));
  requireEvidence(remains);
  refuseEmptyMajority(remains);
  const plan = planForceNewCluster({
    cluster: { id: cluster.clusterId, name: cluster.name },
    remains,
    growTo,
    ...(config.tolerate && { tolerance: config.tolerate }),
    recoveryId: recoveryId(app.random.ulid()),
    consent: consentFrom(rebuild, logsIn(remains.observation)),
  });
  return finishPlan(app, connection, { plan, evidence, kind: forceNewClusterKind }, options);
};

/**
 * Replaces Restate's metadata store. For etcd, a new cluster is created on loopback from a copy of a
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
    options.refuse(['dataDir', 'snapshot', 'growTo'], problem);
    return await rebuildRegisters(app, connection, rebuild, { command });
  }
  const growTo = wantedMembers(options, admin);
  const stage = app.reporter.stage('inspecting copies of the surviving etcd data');
  const remains = await observeEtcd(admin, survivorsIn(app, options));
  stage.done(foundText(remains));
  const token = `${connection.config.cluster.name}-${app.random.ulid()}`;
  const newEtcd = planNewEtcd(remains, { growTo, token });
  return await rebuildRegisters(app, connection, rebuild, { command, remains, newEtcd });
}

function survivorsIn(app: App, options: Options<'force-new-cluster'>): SurvivorSource[] {
  const named = (origin: SurvivorSource['origin'], option: 'dataDir' | 'snapshot') =>
    options.texts(option).map((path): SurvivorSource => ({ origin, name: app.absolute(path) }));
  return [...named('data directory', 'dataDir'), ...named('snapshot', 'snapshot')];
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
    `--grow-to ${growTo} needs ${growTo} members in \`metaStore.members\`, ` +
      `but only ${members.length} ${inflect(members.length, 'is', 'are')} configured.`,
  );
}

function foundText({ members, survivors, serving }: Remains | EtcdRemains): string {
  const total = plural(members.length, 'member');
  if (serving.length > 0) return `${serving.length} of ${total} serving`;
  const answering = members.filter(({ state }) => state !== 'silent').length;
  const readable = survivors.filter(({ contents }) => contents !== undefined).length;
  return listOf(
    // A file MetaStore has no members.
    members.length > 0 && `${answering} of ${total} reachable${answering > 0 ? ', none serving' : ''}`,
    readable === 0 ? 'no readable copy' : plural(readable, 'readable copy'),
  ).join('; ');
}

/**
 * Replacements that start while the survivor is down form a cluster of their own. Filling that cluster would
 * abandon the survivor, which holds the only copy of other applications' keys and cannot safely join it.
 */
function refuseEmptyMajority({ serving, hosts, observation }: Remains): void {
  if (serving.length === 0 || observation.registers.length > 0 || logsIn(observation).length === 0) return;
  const isServing = (name: string) => serving.some((member) => member.name === name);
  const survivors = hosts.filter(({ name, hasData }) => hasData && !isServing(name));
  if (survivors.length === 0) return;
  const [empty, holding] = [serving, survivors].map((some) => some.map(({ name }) => name).join(', '));
  throw refusal('E_CONTRADICTION', {
    message:
      `The serving members (${empty}) hold no register, so they have probably started empty. ` +
      `The old data is still on ${holding}.`,
    hint:
      `Stop ${empty} and repeat the command, which then restores that data. Do not start ${holding}. ` +
      'To give up the keys of other applications instead, run `vlog-dr rebuild-metastore --from-loglets`.',
  });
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
