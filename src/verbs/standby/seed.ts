import { PortError, refusal } from '../../core/errors.ts';
import { placeOnNewNodes } from '../../core/restate/newCluster.ts';
import type { FoundSet } from '../../core/restate/sets.ts';
import { FREEZE_REASON, type StandbyCut, toFedLoglet } from '../../core/restate/standby.ts';
import { PARTITIONS, RULES, SCHEMA } from '../../core/restate/values.ts';
import { listOf } from '../../core/text.ts';
import { decodePartitionTable, decodeSet } from '../../engines/restate/format/decode.ts';
import { decodeOwner } from '../../engines/restate/format/partitionSnapshots.ts';
import {
  awaitMembers,
  provisionEmpty,
  writeChains,
  writePartitions,
} from '../../engines/restate/load/registers.ts';
import { publishSnapshots, SnapshotDamage, stageSnapshots } from '../../engines/restate/load/snapshots.ts';
import { isContinued } from '../../engines/restate/moments/candidates.ts';
import { readBase, type Source } from '../../engines/restate/moments/source.ts';
import { writeUnlisted } from '../../engines/restate/moments/unlisted.ts';
import { CutFinder } from '../../engines/restate/standby/cutFinder.ts';
import { findCurrentCluster } from '../../engines/restate/standby/observe.ts';
import { Replicator } from '../../engines/restate/standby/replicator.ts';
import {
  enterPhase,
  readRegister,
  type StoredState,
  saveServices,
  writeState,
} from '../../engines/restate/standby/state.ts';
import { Bases } from '../../repository/restate/bases/bases.ts';
import { type Base, listRegisters } from '../../repository/restate/bases/format.ts';
import { HistoryTail } from '../../repository/restate/records/historyTail.ts';
import { listUncheckedSnapshots } from '../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import { continuesBase } from '../../repository/restate/records/restorable.ts';
import {
  assertCompatible,
  assertOwnDestination,
  findObstacles,
  listCandidates,
  observeNodes,
  withDestination,
} from '../restore/index.ts';
import type { Standby } from './context.ts';

/**
 * Seeding is a restore that withholds the deployments, freezes the elections and leaves the logs open. It
 * needs no journal: until `beginSeeding` has written the state, the nodes count as empty, and `finishSeeding`
 * is idempotent.
 */

/** Chooses the newest usable base of production, copies its snapshots, and provisions the nodes. */
export async function beginSeeding(standby: Standby): Promise<StoredState> {
  const { backups, reporter } = standby;
  const fingerprint = await findCurrentCluster(backups, standby.configured);
  const [bases, records] = [
    new Bases(backups.repository, fingerprint),
    new RecordArchive(backups.repository, fingerprint),
  ];
  const number = (await records.listNumbers()).at(-1);
  if (number !== undefined) {
    const refs = await bases.list();
    const [tail, archive] = [await HistoryTail.open(records, number), await records.open(number)];
    for (const ref of refs.toReversed()) {
      const item = await bases.read(ref);
      if (!('base' in item) || !continuesBase(tail.history, item.base)) continue;
      const source = { bases, archive, base: item.base };
      try {
        const state = (await isContinued(source, ref.at)) && (await seedFrom(standby, source, tail));
        if (state) return state;
      } catch (error) {
        if (!(error instanceof SnapshotDamage)) throw error;
        reporter.warn(`${error.message} Trying an older base.`);
      }
    }
  }
  throw new PortError('unavailable', {
    subject: 'seed the standby',
    message:
      `the repository has no usable base with a proven cut of cluster ${fingerprint} yet. Production ` +
      'needs `vlog-dr backup --follow --data`',
  });
}

async function seedFrom(
  standby: Standby,
  source: Source,
  tail: HistoryTail,
): Promise<StoredState | undefined> {
  const { partitionSnapshots, cluster, reporter } = standby;
  const { base } = source;
  const old = decodeRegisters(base);
  const address = await checkNodes(standby, base, old);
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
  const destination = partitionSnapshots;
  if (destination !== undefined) await stageSnapshots({ source, destination, runId: base.id }, standby);
  const registers = new Map([...old.registers].filter(([key]) => key !== SCHEMA && key !== RULES));
  const fingerprint = await provisionEmpty(standby, { address, old: { ...old, registers }, plannedAt: 0 });
  await saveServices(standby, finder.services);
  return await writeState(cluster, {
    version: 0,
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

/** Returns the address of the node that is to provision the cluster. */
async function checkNodes(standby: Standby, base: Base, old: FoundSet): Promise<string> {
  const observed = await observeNodes(standby, old);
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
    ...findObstacles(target, standby.name),
    (isShared || (target.destination === undefined && base.logs.some(({ snapshot }) => snapshot))) &&
      'The standby needs a snapshot destination of its own. Set it as `worker.snapshots.destination` on ' +
        'its nodes, and as `partitionSnapshots`.',
  );
  if (problems.length > 0)
    throw refusal('E_STANDBY', {
      message: problems.join(' '),
      hint: 'Correct that, and run the command again.',
    });
  assertCompatible(old, listCandidates(target));
  return (
    (target.nodes.find(({ roles }) => roles?.includes('metadata-server')) ?? target.nodes[0])?.address ?? ''
  );
}

/** Stores the records up to the first cut, and starts the partitions without leaders. */
export async function finishSeeding(standby: Standby, state: StoredState): Promise<StoredState> {
  const { partitions } = await readRegister(standby.cluster, PARTITIONS, decodePartitionTable);
  if (partitions.length === 0) await startPartitions(standby, state);
  return await enterPhase(standby, 'following');
}

async function startPartitions(standby: Standby, state: StoredState): Promise<void> {
  const { cluster, partitionSnapshots, name, backups, clock } = standby;
  const bases = new Bases(backups.repository, BigInt(state.source.fingerprint));
  const base = await readBase(bases, bases.refOf(state.source.base));
  const old = decodeRegisters(base);
  const addresses = (await cluster.observe()).map(({ address }) => address);
  const nodes = await awaitMembers(standby, addresses);
  assertCompatible(old, nodes);
  const destination = partitionSnapshots;
  await assertOwnDestination(standby, { nodes, ...(destination && { destination: destination.url }) });
  if (destination !== undefined) {
    if ((await cluster.snapshotDestinations()).every((url) => url === null))
      throw refusal('E_CONFIG', {
        message: 'The nodes of the standby have no snapshot destination.',
        hint:
          `Set \`worker.snapshots.destination = "${destination.url}"\` in Restate’s configuration, and ` +
          'restart them.',
      });
    const fingerprint = BigInt(state.fingerprint);
    await writeUnlisted(destination, fingerprint, addresses, 'standby');
    await publishSnapshots({ source: { bases, base }, destination, runId: base.id }, { name, fingerprint });
  }
  const plannedAt = Math.floor(clock.now() / 1_000);
  const placed = placeOnNewNodes({ old, nodes, logs: base.logs, plannedAt });
  const loglets = new Map([...placed.loglets].map(([logId, loglet]) => [logId, toFedLoglet(loglet)]));
  const layout = { old, addresses, placement: { ...placed, loglets } };
  await writeChains(standby, layout, FREEZE_REASON);
  // A snapshot may contain later records than it states, and Restate rejects a state that is ahead of its
  // log.
  await new Replicator(standby, state).feed();
  await writePartitions(standby, layout);
}

function decodeRegisters(base: Base): FoundSet {
  return decodeSet('backup', `base ${base.id}`, listRegisters(base)).set;
}
