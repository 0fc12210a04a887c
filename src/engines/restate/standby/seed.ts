import { PortError, refusal } from '../../../core/errors.ts';
import { findOlderNodes } from '../../../core/restate/nodes/compatibility.ts';
import {
  byMetadataServer,
  type EmptyNode,
  findTargetObstacles,
  listEmptyNodes,
} from '../../../core/restate/restore/target.ts';
import type { StandbyCut } from '../../../core/restate/standby/standby.ts';
import { CHAINS, PARTITIONS } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import type { Base } from '../../../repository/restate/bases/format.ts';
import type { HistoryTail } from '../../../repository/restate/records/historyTail.ts';
import { listUncheckedSnapshots } from '../../../repository/restate/records/moments.ts';
import { decodeChains, decodedOrUndefined, decodePartitionTable } from '../format/decode.ts';
import { decodeOwner } from '../format/partitionSnapshots.ts';
import { listContinuedSources } from '../moments/candidates.ts';
import { decodeBaseRegisters, readBase, SnapshotDamage, type Source } from '../moments/source.ts';
import { writeUnlisted } from '../moments/unlisted.ts';
import { withIntendedReplication } from '../observe/intendedReplication.ts';
import { assertOwnDestination, withDestination } from '../restore/destination.ts';
import { Loader } from '../restore/loader.ts';
import { readRequirements } from '../restore/requirements.ts';
import { observeTarget } from '../restore/target.ts';
import type { Standby } from './context.ts';
import { CutFinder } from './cutFinder.ts';
import { findProduction } from './observe.ts';
import { Replicator } from './replicator.ts';
import { enterPhase, readRegister, type StoredState, saveServices, writeState } from './state.ts';

/**
 * Seeding is a restore that withholds the deployments, freezes the elections and leaves the logs open. It
 * needs no journal: until `beginSeeding` has written the state, the nodes count as empty, and `finishSeeding`
 * is idempotent.
 */

/**
 * Chooses the newest usable base of production, copies its snapshots, and provisions the nodes. `begun` is the
 * state of an earlier attempt, which has already provisioned them.
 */
export async function beginSeeding(standby: Standby, begun?: StoredState): Promise<StoredState> {
  const { backups, reporter } = standby;
  const fingerprint = begun
    ? BigInt(begun.source.fingerprint)
    : await findProduction(backups, standby.configured);
  for await (const { source, tail } of listContinuedSources(backups.repository, fingerprint)) {
    try {
      const state = await seedFrom(standby, source, tail, begun);
      if (state !== undefined) return state;
    } catch (error) {
      if (!(error instanceof SnapshotDamage)) throw error;
      reporter.warn(`${error.message} Trying an older base.`);
    }
  }
  throw new PortError('unavailable', {
    subject: 'seed the standby',
    message:
      `the repository has no usable base with a proven cut of cluster ${fingerprint} yet. Production ` +
      'needs `vlog-dr backup --follow`',
  });
}

async function seedFrom(
  standby: Standby,
  source: Source,
  tail: HistoryTail,
  begun: StoredState | undefined,
): Promise<StoredState | undefined> {
  const { cluster, reporter } = standby;
  const { base } = source;
  const loader = await openLoader(standby, source);
  const nodes = begun ? [] : await checkNodes(standby, base);
  loader.assertCompatible(nodes);
  const finder = CutFinder.fromBase(tail, base);
  let cut: StandbyCut | undefined;
  for (let hasMore = true; hasMore && cut === undefined; ) ({ cut, hasMore } = await finder.advance());
  if (cut === undefined) return undefined;
  reporter.note(`Seeding the standby from base ${base.id} of cluster ${base.cluster.fingerprint}.`);
  const unchecked = listUncheckedSnapshots(base);
  if (unchecked.length > 0)
    reporter.warn(
      'The standby assumes that no rollback discarded records in the snapshots of these logs: ' +
        `${unchecked.join(', ')}.`,
    );
  if (begun) await loader.copySnapshots();
  const fingerprint = begun?.fingerprint ?? (await loader.prepare(nodes));
  await saveServices(standby, finder.services);
  return await writeState(cluster, {
    version: begun?.version ?? 0,
    schemaVersion: 1,
    phase: 'seeding',
    fingerprint: String(fingerprint),
    source: {
      fingerprint: base.cluster.fingerprint,
      history: tail.history.number,
      base: { id: base.id, at: base.at },
    },
    cut,
  });
}

/** Returns the empty nodes. The first one is to provision the cluster. */
async function checkNodes(standby: Standby, base: Base): Promise<EmptyNode[]> {
  const old = decodeBaseRegisters(base);
  const observed = await observeTarget(standby, old);
  const list = (...states: string[]): string =>
    observed.nodes
      .flatMap(({ state, name, address }) => (states.includes(state) ? (name ?? address) : []))
      .join(', ');
  if (list('old data', 'in use') !== '')
    throw refusal('E_STANDBY', {
      message: `These nodes are neither empty nor a standby: ${list('old data', 'in use')}.`,
      hint:
        'List only the nodes of the standby in `addresses`. `vlog-dr empty-nodes` empties a cluster that ' +
        'a standby has replaced.',
    });
  if (list('silent', 'stopped') !== '')
    throw new PortError('unavailable', {
      subject: 'seed the standby',
      message: `start these nodes: ${list('silent', 'stopped')}`,
    });
  const latest = await standby.partitionSnapshots?.get('0/latest.json');
  const isShared = latest !== undefined && String(decodeOwner(latest)) === base.cluster.fingerprint;
  const target = isShared
    ? observed
    : await withDestination(standby, observed, { old, isCopy: false, testsWriting: true });
  const problems = listOf(
    ...findTargetObstacles(target, standby.name),
    findOlderNodes(readRequirements(old), listEmptyNodes(target)),
    (isShared || (target.destination === undefined && base.logs.some(({ snapshot }) => snapshot))) &&
      'The standby needs a snapshot destination of its own. Set it as `worker.snapshots.destination` on ' +
        'its nodes, and as `partitionSnapshots`.',
  );
  if (problems.length > 0)
    throw refusal('E_STANDBY', {
      message: problems.join(' '),
      hint: 'Correct that, and run the command again.',
    });
  return listEmptyNodes(target).toSorted(byMetadataServer);
}

/** Stores the records up to the first cut, and starts the partitions without leaders. */
export async function finishSeeding(standby: Standby, state: StoredState): Promise<StoredState> {
  const { partitions } = await readRegister(standby.cluster, PARTITIONS, decodePartitionTable);
  if (partitions.length === 0) await startPartitions(standby, await withStoredBase(standby, state));
  return await enterPhase(standby, 'following');
}

/** Starts again from a newer base if a prune has removed the one with which the seeding began. */
async function withStoredBase(standby: Standby, state: StoredState): Promise<StoredState> {
  const { fingerprint, base } = state.source;
  const stored = await new Bases(standby.backups.repository, BigInt(fingerprint)).list();
  if (stored.some(({ id }) => id === base.id)) return state;
  const gone = `The repository no longer has base ${base.id}, with which the seeding began.`;
  const chains = decodedOrUndefined(await standby.cluster.registers.get(CHAINS), decodeChains);
  // The logs of the standby begin at the snapshots of that base.
  if (chains !== undefined && chains.logs.size > 0)
    throw refusal('E_STANDBY', {
      message: `${gone} The nodes already hold its logs.`,
      hint: 'Run `vlog-dr empty-nodes` with the configuration of the standby, and then this command again.',
    });
  standby.reporter.note(gone);
  return await beginSeeding(standby, state);
}

async function startPartitions(standby: Standby, state: StoredState): Promise<void> {
  const { cluster, partitionSnapshots: destination, backups } = standby;
  const bases = new Bases(backups.repository, BigInt(state.source.fingerprint));
  const loader = await openLoader(standby, {
    bases,
    base: await readBase(bases, bases.refOf(state.source.base)),
  });
  const fingerprint = BigInt(state.fingerprint);
  const addresses = (await cluster.observe()).map(({ address }) => address);
  const nodes = await loader.awaitMembers(addresses);
  await assertOwnDestination(standby, { nodes, ...(destination && { destination: destination.url }) });
  if (destination !== undefined) {
    if ((await cluster.snapshotDestinations()).every((url) => url === null))
      throw refusal('E_CONFIG', {
        message: 'The nodes of the standby have no snapshot destination.',
        hint:
          `Set \`worker.snapshots.destination = "${destination.url}"\` in Restate’s configuration, and ` +
          'restart them.',
      });
    await writeUnlisted(destination, fingerprint, addresses, 'standby');
  }
  // A snapshot may contain later records than it states, and Restate rejects a state that is ahead of its
  // log.
  await loader.fill(fingerprint, nodes, () => new Replicator(standby, state).feed());
}

async function openLoader(standby: Standby, source: Source): Promise<Loader> {
  const { base } = source;
  const plannedAt = Math.floor(standby.clock.now() / 1_000);
  return new Loader(standby, {
    purpose: 'standby',
    source,
    old: await withIntendedReplication(standby.backups, decodeBaseRegisters(base)),
    logs: base.logs,
    plannedAt,
    runId: base.id,
  });
}
