import { parseAcceptLoss } from '../../../cli/acceptLoss.ts';
import type { Cli, Files } from '../../../cli/app.ts';
import { evidenceFrom } from '../../../cli/evidence.ts';
import { type Options, replicationIn } from '../../../cli/options.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { ExitCode } from '../../../core/errorCatalogue.ts';
import { refusal, usageError } from '../../../core/errors.ts';
import { IF_METADATA_DAMAGED } from '../../../core/findings/restate/silentNodes.ts';
import { splitList } from '../../../core/quantities.ts';
import { describeStore } from '../../../core/restate/nodes/storeInUse.ts';
import {
  adviseListing,
  lacksMetadataServers,
  NO_METADATA_SERVERS,
} from '../../../core/restate/nodes/unlistedNodes.ts';
import { IDEMPOTENT_SHARDING } from '../../../core/restate/rebuild/provisioning.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, NODES } from '../../../core/restate/values.ts';
import { inflect, listed, listOf, plural } from '../../../core/text.ts';
import { refuseDivergence } from '../../../engines/common/memberAgreement.ts';
import type { EtcdRemains } from '../../../engines/metastore/restateRemains.ts';
import type { RestateConnection } from '../../../engines/restate/connection.ts';
import { assertMayBeRebuilt } from '../../../engines/restate/moments/lineage/replacement.ts';
import { CONFIGURED_STORE, recallMismatch } from '../../../engines/restate/observe/compareConfig.ts';
import type { RestateExtra, RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { finishPlan } from '../../../plans/flow.ts';
import type { App } from '../../shared/app.ts';
import type { RegistersConsent } from './consent.ts';
import { assertNotSealed, observeForRebuild, withObservedFingerprint } from './observe.ts';
import { planRegisters, registersKind } from './plan.ts';
import type { NewEtcd, RegistersPlan } from './schema.ts';

interface RebuildRequest {
  readonly command: RegistersPlan['command'];
  readonly remains?: EtcdRemains;
  readonly newEtcd?: NewEtcd | undefined;
}

/**
 * `rebuild-metastore` and `force-new-cluster`: rebuilds all registers of a Restate cluster from the surviving
 * evidence.
 */
export async function rebuildRegisters(
  app: App,
  connection: RestateConnection,
  options: Options<'rebuild-metastore'>,
  { command, remains, newEtcd }: RebuildRequest,
): Promise<ExitCode> {
  refuseOthers(options);
  const stated = statedIn(app, options);
  const evidence = evidenceFrom(app, options);
  // This comes first, because an observation calls the partitions.
  let ifNotReplaced = await assertMayBeRebuilt(connection, evidence);
  if (evidence.useRepository && !options.list('acceptUnproven').includes(CONFIGURED_STORE))
    await assertNotMoved(connection);
  const stage = app.reporter.stage('querying every node');
  const extra = { ...evidence, stated };
  const observation = await observeForRebuild(connection, extra, newEtcd && remains);
  const answering = observation.nodes.filter(({ answer }) => answer.kind === 'answered');
  stage.done(
    `${answering.length} of ${plural(observation.nodes.length, 'node')} ${inflect(answering.length, 'answers', 'answer')}`,
  );
  if (connection.fingerprint === undefined)
    ifNotReplaced = await assertMayBeRebuilt(withObservedFingerprint(connection, observation), evidence);
  await assertNotSealed(connection, observation);
  if (newEtcd !== undefined) await assertEtcdInUse(connection);
  else {
    assertMayBeBuiltIn(observation);
    assertExamined(observation.store);
    assertNoneIgnored(observation, remains);
    refuseDivergence(observation.store.health);
  }
  if (answering.length === 0)
    throw refusal('E_UNREACHABLE', {
      message:
        `None of the nodes at ${observation.nodes.map(({ address }) => address).join(', ')} is reachable. ` +
        'A rebuild needs reachable log-servers.',
      hint: listOf(
        'Start the nodes, or check their addresses.',
        'Do not restart nodes that are still running, because they hold the registers in memory.',
        observation.store.kind === 'builtin' && IF_METADATA_DAMAGED,
      ).join(' '),
    });
  const { plan } = planRegisters({
    command,
    observation,
    stated,
    consent: registersConsent(options),
    newEtcd,
    ifNotReplaced,
  });
  assertListed(plan, observation);
  return finishPlan(app, connection, { plan, evidence, kind: registersKind }, options);
}

/** Nodes that report their store are believed, and the rebuild then writes through them. */
async function assertNotMoved(connection: RestateConnection): Promise<void> {
  const mismatch = await recallMismatch(connection);
  if (mismatch === undefined || (await connection.cluster.locateStore()).is !== 'unknown') return;
  throw refusal('E_CONFIG', {
    message: mismatch.message,
    hint: 'Correct `metaStore`, and run `vlog-dr assess`.',
  });
}

async function assertEtcdInUse({ cluster }: RestateConnection): Promise<void> {
  const inUse = await cluster.locateStore();
  if (inUse.is !== 'other') return;
  throw refusal('E_CONFIG', {
    message: `The nodes use ${describeStore(inUse.store)}, and not the etcd that this command would replace.`,
    hint: 'Run `vlog-dr assess`, which shows how to correct `metaStore`.',
  });
}

function assertMayBeBuiltIn({ store, evidence: { observed, sets } }: RestateObservation): void {
  if (store.kind !== 'builtin' || store.state === 'serves') return;
  if (!lacksMetadataServers(observed, newestCopy(NODES, sets)?.set.nodes)) return;
  throw refusal('E_CONFIG', { message: NO_METADATA_SERVERS, hint: 'Then run `vlog-dr assess`.' });
}

/** Otherwise the run would stop at such a node, after it has stopped others. */
function assertListed({ nodes, decision }: RegistersPlan, { locations }: RestateObservation): void {
  const unlisted = nodes.filter(
    ({ name, setAside, restart }) => (setAside || restart) && locations.every((one) => one.name !== name),
  );
  if (unlisted.length === 0 || decision !== 'apply') return;
  throw refusal('E_CONFIG', {
    message:
      `The recovery must restart ${listed(unlisted.map(({ name }) => name))}, ` +
      'which the configuration does not list.',
    hint: `${adviseListing(unlisted)} Then plan again.`,
  });
}

/** A copy of etcd is used only to create a new one, which the stopped run has already done from an older copy. */
function assertNoneIgnored(
  { handover, evidence }: RestateObservation,
  remains: EtcdRemains | undefined,
): void {
  const known = newestCopy(CHAINS, evidence.sets)?.value.version ?? 0;
  const newer = remains?.survivors.find(
    ({ contents }) => (contents?.registers.get(CHAINS)?.version ?? 0) > known,
  );
  if (handover === undefined || newer === undefined) return;
  throw refusal('E_USAGE', {
    message: `${newer.name} has newer chains, but cannot be added to the etcd that the stopped recovery has created.`,
    hint:
      'Stop the Restate nodes, start every etcd member with an empty data directory, start the nodes again, ' +
      'and repeat this command.',
  });
}

/** A store that answers may be intact, and so may one in a bucket that cannot be read. */
function assertExamined({ kind, accessFailure, detail }: RestateObservation['store']): void {
  if (accessFailure === undefined && (kind !== 'object-store' || detail === undefined)) return;
  throw refusal('E_METASTORE_UNAVAILABLE', {
    message: `The metadata store could not be examined, and may need no rebuild (${detail}).`,
    hint: 'Remove that cause, and run `vlog-dr assess`.',
  });
}

/**
 * Rejects the flags that apply only to native clusters. Silently ignoring them would mislead the operator.
 */
function refuseOthers(options: Options<'rebuild-metastore'>): void {
  options.refuse(['reconfigure'], 'does not apply to Restate, whose nodes reconfigure their logs themselves');
  options.refuse(
    ['fromCaches', 'fromMetastore', 'into'],
    'does not apply to Restate. The caches are read from the nodes, ' +
      'and `metaStore` in the configuration selects the store to fill',
  );
}

/**
 * Returns the facts that the operator states because no evidence of them survives, and the time of planning.
 */
function statedIn(app: Cli & Files, options: Options<'rebuild-metastore'>): RestateExtra['stated'] {
  const replication = replicationIn(options);
  const nodes = options.texts('node').map((text) => {
    const [, name, id] = /^([^=]+)=N?([1-9]\d{0,8})$/.exec(text) ?? [];
    if (name === undefined) throw usageError(`--node takes NAME=ID, like n2=2, not ${JSON.stringify(text)}.`);
    return { name, id: Number(id) };
  });
  const plannedAt = Math.floor(app.clock.now() / 1_000);
  const lost = options.list('lost');
  const takes = `\`none\` or names separated by commas, like ${IDEMPOTENT_SHARDING}`;
  const features = options.parsed('features', takes, (text) => {
    if (text === 'none') return [];
    const names = [...new Set(splitList(text))];
    return names.length > 0 && names.every((name) => /^[a-z][a-z0-9-]*$/.test(name)) ? names : undefined;
  });
  const partitions = options.count('partitions', 1);
  if (partitions !== undefined && partitions > MAX_PARTITIONS)
    throw usageError(`--partitions takes at most ${MAX_PARTITIONS}, not ${partitions}.`);
  return {
    nodes,
    plannedAt,
    ...((lost.length > 0 || options.flag('withoutSilent')) && { lost }),
    ...omitUndefined({ replication, features, partitions }),
  };
}

/** Restate numbers partitions with 16 bits. */
const MAX_PARTITIONS = 65_535;

function registersConsent(options: Options<'rebuild-metastore'>): RegistersConsent {
  return {
    acceptLoss: parseAcceptLoss(options, 'rebuild-metastore'),
    acceptUnproven: new Set(options.list('acceptUnproven')),
    lost: new Set(options.list('lost')),
    oldMetaStoreDestroyed: options.flag('oldMetastoreDestroyed'),
    areProducersStopped: options.flag('producersStopped'),
  };
}
