import { z } from 'zod';
import { flagsText } from '../../core/commandLine.ts';
import { encodeConsent, listSubjects } from '../../core/consent.ts';
import { attempt, DrError, isFailure, isPortError, PortError, reasonOf } from '../../core/errors.ts';
import { listJoined } from '../../core/restate/evidence.ts';
import { holdsData, type NodeContents } from '../../core/restate/nodes/remains.ts';
import { sameAddress } from '../../core/restate/rebuild/setEvidence.ts';
import {
  describeObstacles,
  describeUnarchived,
  findSurvivors,
  type Survivors,
} from '../../core/restate/restore/survivingRecords.ts';
import { hasLogs } from '../../core/restate/sets.ts';
import { listed, listOf, plural } from '../../core/text.ts';
import { archiveSurvivors, proveArchiveWritable } from '../../engines/restate/archive/survivors.ts';
import { saveSet, takeSet } from '../../engines/restate/backup/registerSets.ts';
import type { RegisterKeep } from '../../engines/restate/cluster.ts';
import { type RestateConnection, requireBackups } from '../../engines/restate/connection.ts';
import type { BackedUpRestate } from '../../engines/restate/context.ts';
import { METADATA_DIRECTORY } from '../../engines/restate/nodes/dataLayout.ts';
import { awaitWaiting, identAt, pollNodes } from '../../engines/restate/nodes/nodeControl.ts';
import { nodeStep, startNodeStep } from '../../engines/restate/nodes/steps.ts';
import {
  fillTemporaryStore,
  makeTemporaryRegisters,
} from '../../engines/restate/registers/temporaryStore.ts';
import type { Draft } from '../../plans/plan.ts';
import { summarized } from '../../plans/steps.ts';
import { type Step, StepResult, type Steps } from '../../runs/step.ts';
import type { RestateApplying } from '../shared/planTarget.ts';
import type { EmptyNodesPlan } from './draft.ts';
import { observeContents } from './observe.ts';
import { adviseKeeping, type TemporaryStore } from './rescue.ts';
import { observeEvidence } from './stuck.ts';

export type Emptying = RestateApplying<EmptyNodesPlan> & RestateConnection & { readonly keep: RegisterKeep };

/** `unread` receives the sentences about the records that were not archived. */
export function saveSurvivorsSteps(
  plan: Draft<EmptyNodesPlan>,
  unread: StepResult<readonly string[] | undefined>,
): Steps<Emptying> {
  const { temporaryStore, archivedLogs } = plan;
  const all = plan.nodes.map(({ name }) => name).join(', ');
  const archiving = archivedLogs === undefined ? '' : `Archive the newest records of ${all}. `;
  return [
    ...(temporaryStore === undefined ? [] : temporaryStoreSteps(plan, temporaryStore)),
    unread.from({
      name: 'save the survivors',
      describe:
        temporaryStore === undefined
          ? `${archiving}If possible, back up the metadata, and flush the partition state to disk.`
          : archiving.trimEnd(),
      run: saveSurvivors,
    }),
    STILL_MISSING,
  ];
}

/** It is not a journaled step, so a resumed run repeats it. */
const STILL_MISSING = { inner: [], run: assertStillMissing };

function temporaryStoreSteps(
  { nodes, startsNodes: isBuiltin }: Draft<EmptyNodesPlan>,
  { members, paused }: TemporaryStore,
): Steps<Emptying> {
  const keptAs = new StepResult<string>(z.string());
  const restarted = nodes.filter(({ name }) => members.some((one) => one.name === name));
  const names = members.map(({ name }) => name).join(', ');
  const summary =
    `Restart ${names} with a temporary metadata store, under which no partition starts. ` +
    (isBuiltin ? 'The remains of the lost store are moved aside.' : 'It is written to the empty etcd.');
  const stop = (node: TemporaryStore['paused'][number], describe: string): Step<Emptying> =>
    nodeStep(node, `reading: stop ${node.name}`, describe, (control, at) => control.stop(at, 'in order'));
  const moveStore = (node: TemporaryStore['members'][number]): Step<Emptying> =>
    nodeStep(
      node,
      `reading: set aside ${node.name}`,
      `Move the part of the lost store that ${node.name} holds aside.`,
      async (control, at, runId) => void (await control.setMetadataAside(at, runId)),
    );
  return [
    keptAs.from({
      name: 'reading: keep',
      describe: 'Check that the archive can be written, and save the metadata that the nodes have in memory.',
      run: prepareRestart,
    }),
    STILL_MISSING,
    ...paused.map((node) => stop(node, `Stop ${node.name}, so that it stays empty.`)),
    ...summarized(summary, [
      ...restarted.map((node) => stop(node, `Stop ${node.name}.`)),
      ...(isBuiltin ? restarted.map(moveStore) : []),
      ...restarted.map((node) => startNodeStep(node, `Start ${node.name}.`, `reading: start ${node.name}`)),
    ]),
    STILL_MISSING,
    {
      name: 'reading: fill',
      summary,
      describe:
        'Write the nodes configuration without logs and partitions, and wait until the nodes serve records.',
      run: (input) => joinTemporaryStore(input, members, keptAs.value),
    },
  ];
}

function openBackups(input: Emptying): BackedUpRestate {
  const expected = { name: input.name, fingerprint: BigInt(input.plan.cluster.id) };
  return { ...requireBackups(input), expected };
}

/** The records are read by the chains in the repository afterwards, so the newest chains must be there first. */
async function prepareRestart(input: Emptying): Promise<string> {
  const { cluster, keep, journal, plan } = input;
  const context = openBackups(input);
  const fingerprint = BigInt(plan.cluster.id);
  const { sets } = (await observeEvidence(input, fingerprint)).evidence;
  try {
    await proveArchiveWritable(context, fingerprint);
    if (sets.some((set) => set.source === 'cache' && hasLogs(set))) {
      await saveSet(context, await takeSet(cluster, context.expected));
      await flushPartitions(input);
    }
  } catch (error) {
    if (!isFailure(error)) throw error;
    assertAccepted(plan, plan.archivedLogs ?? [], `The repository cannot be written: ${reasonOf(error)}`);
  }
  return await keep.save(journal.runId, makeTemporaryRegisters(sets));
}

async function joinTemporaryStore(
  input: Emptying,
  members: TemporaryStore['members'],
  keptAs: string,
): Promise<void> {
  // An interrupted run may have provisioned the store already.
  const hasStore = !isPortError(await attempt(() => input.cluster.registers.proveWritable()));
  if (input.plan.startsNodes && !hasStore) await awaitWaiting(input, []);
  await fillTemporaryStore(input, await input.keep.load(keptAs), members);
  // A node that never gets this far is reported by the next step, together with its records.
  await pollNodes(input, (nodes) =>
    members.every(({ address }) => identAt(nodes, address)?.status === 'ALIVE'),
  );
}

/**
 * Archives the survivors' records, and fails if that leaves out any whose loss was not accepted. The registers and the
 * partitions' newest state may exist only in memory. Saving them keeps a rebuild possible if the data is moved back.
 */
async function saveSurvivors(input: Emptying): Promise<string[]> {
  const { cluster, plan, reporter } = input;
  const context = openBackups(input);
  const unread = await archiveRecords(input, context);
  const hasPlaceholders = plan.temporaryStore !== undefined || plan.missing?.length === 0;
  if (hasPlaceholders || listJoined(await cluster.observe()).length === 0) return unread;
  try {
    await saveSet(context, await takeSet(cluster, context.expected));
  } catch (error) {
    if (!isFailure(error)) throw error;
    reporter.warn(`Could not back up the metadata: ${reasonOf(error)}`);
  }
  await flushPartitions(input);
  return unread;
}

async function archiveRecords(input: Emptying, context: BackedUpRestate): Promise<string[]> {
  const { plan, reporter } = input;
  if (plan.archivedLogs === undefined && plan.unarchived !== undefined) return [];
  const archived = await observeSurvivors(input)
    .then((survivors) => archiveSurvivors(context, survivors))
    .catch((error: unknown) => (isFailure(error) ? error : Promise.reject(error)));
  if (isFailure(archived)) {
    const problem = `The surviving records could not be archived: ${reasonOf(archived)}`;
    if (plan.survivors === undefined) throw unarchived(plan, problem, []);
    assertAccepted(plan, plan.archivedLogs ?? [], problem);
    reporter.warn(problem);
    return plan.archivedLogs === undefined ? [] : [problem];
  }
  const { count, logs, unfinished } = archived;
  reporter.note(`The surviving nodes added ${plural(count, 'record')} to the archive.`);
  const problems = listOf(
    ...describeObstacles(logs),
    unfinished.length > 0 && describeUnarchived(unfinished, 'they are not served, or contradict the archive'),
  );
  const lost = logs.filter((log) => log.obstacle !== undefined || unfinished.includes(log));
  assertAccepted(
    plan,
    lost.map(({ logId }) => String(logId)),
    problems.join(' '),
  );
  return problems;
}

/** A survivor that has stopped since the plan was made would look like one without records. */
async function observeSurvivors(input: Emptying): Promise<Survivors> {
  const { plan } = input;
  const { evidence } = await observeEvidence(input, BigInt(plan.cluster.id));
  const survivors = findSurvivors(evidence);
  const absent = (plan.survivors ?? []).filter(
    (address) => ![...(survivors?.reachable.values() ?? [])].includes(address),
  );
  if (survivors !== undefined && absent.length === 0) return survivors;
  const message = survivors ? `${listed(absent)} did not answer` : 'no register states the chains';
  throw new PortError('unavailable', { subject: 'the surviving nodes', message });
}

async function flushPartitions({ cluster, reporter }: Emptying): Promise<void> {
  for (const { address, ident } of listJoined(await cluster.observe())) {
    if (!ident.roles.includes('worker')) continue;
    const failure = await attempt(() => cluster.flushPartitions(address));
    if (isPortError(failure))
      reporter.warn(`Could not flush the partitions at ${address}: ${reasonOf(failure)}`);
  }
}

function assertAccepted(plan: EmptyNodesPlan, logIds: readonly string[], problem: string): void {
  const accepted = listSubjects(plan.given, 'accept-loss');
  const unaccepted = logIds.filter((logId) => !accepted.has(logId));
  if (unaccepted.length > 0) throw unarchived(plan, problem, unaccepted);
}

function unarchived({ keptBy }: EmptyNodesPlan, problem: string, logIds: readonly string[]): DrError {
  const flags = logIds.map((subject) => encodeConsent({ kind: 'accept-loss', subject }));
  return new DrError('E_STILL_NEEDED', {
    message: `${problem} A restore would lose their work, so no node was emptied.`,
    hint: listOf(
      'Remove the cause, for example with credentials that can write to the repository, and run the command again.',
      `Otherwise ${adviseKeeping(keptBy)}`,
      flags.length > 0 && `To give it up, add ${flagsText(flags)}.`,
    ).join(' '),
  });
}

/** With the data of a missing node, the cluster may be able to continue, and a restore would lose work. */
async function assertStillMissing(input: Emptying): Promise<void> {
  const { plan } = input;
  const [contents, observed] = await Promise.all([observeContents(input), input.cluster.observe()]);
  const isAmong = (nodes: readonly { readonly address: string }[], { address }: NodeContents): boolean =>
    nodes.some((one) => sameAddress(one.address, address));
  // The plan also lists a stopped node whose directory it can see. If that node runs now, it has the old store.
  const hasStarted = (node: NodeContents): boolean =>
    plan.temporaryStore !== undefined &&
    node.holds === 'this cluster' &&
    !isAmong(plan.temporaryStore.members, node) &&
    identAt(observed, node.address) !== undefined;
  const returned = contents
    .filter((node) => holdsData(node) && (!isAmong(plan.nodes, node) || hasStarted(node)))
    .map(({ name }) => name);
  if (returned.length === 0) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `The plan does not state that ${listed(returned)} would return with data. The run has stopped, and has deleted nothing.`,
    hint: listOf(
      describeStoreUndo(plan, input.journal.runId),
      'Run `vlog-dr assess` to see whether the cluster can continue.',
    ).join(' '),
  });
}

/** The temporary store must not run beside the old one, so the old part has to be put back by hand. */
export function describeStoreUndo(
  { temporaryStore, startsNodes }: EmptyNodesPlan,
  runId: string,
): string | false {
  if (temporaryStore === undefined || !startsNodes) return false;
  const names = listed(temporaryStore.members.map(({ name }) => name));
  return (
    `If ${METADATA_DIRECTORY}.${runId}.old exists on ${names}, it is the old metadata store. ` +
    `To return to the old cluster, stop the node, and put it in place of ${METADATA_DIRECTORY}.`
  );
}
