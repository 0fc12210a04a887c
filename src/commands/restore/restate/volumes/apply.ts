import { z } from 'zod';
import { omitUndefined } from '../../../../core/compare.ts';
import { attempt, DrError, isPortError, refusal } from '../../../../core/errors.ts';
import { pausedSubscriptionSchema } from '../../../../core/restate/application/subscriptions.ts';
import { registersAtPoint } from '../../../../core/restate/rebuild/atPoint.ts';
import { PROVISIONING_ADVICE } from '../../../../core/restate/restore/target.ts';
import { CHAINS } from '../../../../core/restate/values.ts';
import { momentText } from '../../../../core/text.ts';
import { copiesStepSchema, type HeldLog, setOf } from '../../../../engines/restate/backup/pointCopies.ts';
import { checkCopies } from '../../../../engines/restate/backup/pointVolumes.ts';
import { backUpRestored } from '../../../../engines/restate/backup/registerSets.ts';
import type { RegisterKeep } from '../../../../engines/restate/cluster.ts';
import { registerValue } from '../../../../engines/restate/format/encode.ts';
import {
  awaitNodesJoined,
  identAt,
  missingStepSchema,
} from '../../../../engines/restate/nodes/nodeControl.ts';
import { nodeStep, startNodeStep, stopNodeStep } from '../../../../engines/restate/nodes/steps.ts';
import { beginWith } from '../../../../engines/restate/observe/partitionSnapshots.ts';
import { findTail } from '../../../../engines/restate/observe/tails.ts';
import { freezeElections, mayPassWhileFilling } from '../../../../engines/restate/registers/patch.ts';
import {
  pauseSubscriptions,
  type Resuming,
  resumeRewound,
} from '../../../../engines/restate/restore/subscriptions.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { type Procedure, summarized } from '../../../../plans/steps.ts';
import type { Repository } from '../../../../repository/repository.ts';
import type { RestatePoint } from '../../../../repository/restorePoint.ts';
import { stepResult } from '../../../../runs/step.ts';
import type { Reporter } from '../../../../system/ports.ts';
import { retry } from '../../../../system/retry.ts';
import type { RestateApplying } from '../../../shared/planTarget.ts';
import {
  findFrozenElections,
  hasCopy,
  isPart,
  type Restored,
  type RestoreRegistersPlan,
  restoredLogsStepSchema,
} from './draft.ts';

interface RestoreInput extends RestateApplying<RestoreRegistersPlan> {
  readonly config: Resuming['config'];
  readonly point: RestatePoint;
  readonly keep: RegisterKeep;
  readonly reporter: Reporter;
  /** Where Restate keeps snapshots of its partitions. */
  readonly partitionSnapshots?: Repository;
}

/** Nodes open their stores before they answer, which can take a long time. */
const FILLING = { forMs: 120_000, everyMs: 250 };

/**
 * Restarts a cluster at a restore point. The order matters:
 *
 *   - All nodes stop before any is changed, so that no part of the old cluster keeps running.
 *   - The copies of the metadata store and of the partitions' state are from different moments after the
 *     point, so they are set aside.
 *   - Nodes that wait for a store accept no records, but report what their logs hold. If records are missing,
 *     the run ends before any write.
 *   - The log-servers keep the records after the point. The new registers are backed up, because a rebuild
 *     from the log-servers alone would bring those records back.
 *
 * Nothing is deleted, so a killed run can be resumed or started again with the same copies.
 */
export function restoreSteps(plan: Draft<RestoreRegistersPlan>): Procedure<RestoreInput, Restored> {
  const { nodes, point, store, hasSnapshots } = plan;
  const [held, retained] = [stepResult(copiesStepSchema), stepResult(z.string())];
  const [missing, tails] = [stepResult(missingStepSchema), stepResult(restoredLogsStepSchema)];
  const backedUp = stepResult(z.boolean().default(true));
  const subscriptions = stepResult(z.array(pausedSubscriptionSchema));
  const list = (some: typeof nodes) => some.map(({ name }) => name).join(', ');
  const aside = `${store === 'builtin' ? 'the metadata store and ' : ''}the partition state`;
  return {
    steps: [
      {
        name: 'look again',
        isReadOnly: true,
        describe: 'Continue only if no node has started serving calls since the plan was made.',
        run: assertNoOtherCluster,
      },
      ...summarized(
        `Stop ${list(nodes)}.`,
        nodes.map(({ name }) => stopNodeStep(name, `Stop ${name}, if it is running.`, 'at once')),
      ),
      ...summarized(
        `Move ${aside} aside on ${list(nodes.filter(hasCopy))}. The logs stay in place.`,
        nodes.filter(hasCopy).map(({ name }) =>
          nodeStep(
            name,
            `set aside ${name}`,
            `Move ${aside} aside in the volume copy of ${name}. Its logs stay in place.`,
            async (processControl, node, runId) => {
              await processControl.setMetadataAside(node, runId);
              await processControl.setPartitionsAside(node, runId);
            },
          ),
        ),
      ),
      ...summarized(
        `Start ${list(nodes.filter(isPart))}.`,
        nodes
          .filter(isPart)
          .map(({ name }) => startNodeStep(name, `Start ${name}, which then waits for a metadata store.`)),
      ),
      held.from({
        name: 'check the copies',
        summary: false,
        describe: 'Continue only if the copies together hold every record up to the restore point.',
        run: (input: RestoreInput) =>
          checkCopies(input, { point: input.point, copies: nodes.filter(hasCopy), logs: plan.logs }),
      }),
      hasSnapshots && {
        name: 'partition snapshots',
        summary: 'Make the partitions start from earlier snapshots. Nothing is deleted.',
        describe:
          'Make Restate start its partitions from the snapshots taken before the restore point, ' +
          'and keep a copy of its current snapshot lists. Nothing is deleted.',
        run: beginWithSnapshots,
      },
      retained.from({
        name: 'keep',
        describe: 'Save the registers to be written to a file that only you can read.',
        run: (input) => saveRegisters(input, held.value),
      }),
      {
        name: 'fill',
        describe:
          `Write the registers as of ${momentText(point.at)}. ` +
          'Each log ends where it ended then, and continues in a new segment.',
        run: (input) => fill(input, retained.value),
      },
      missing.from({
        name: 'await the nodes',
        summary: false,
        describe: 'Wait until every node has joined with these registers.',
        run: (input) =>
          awaitNodesJoined(input, nodes.filter(isPart), (versions) => (versions.get(CHAINS) ?? 0) > 0),
      }),
      backedUp.from({
        name: 'back up',
        summary: 'Back up these registers.',
        describe:
          'Back up these registers, ' +
          'because a rebuild from the log-servers alone would bring back the records that were left out.',
        run: (input: RestoreInput) => backUpRestored(input, input.fingerprint),
      }),
      tails.from({
        name: 'verify',
        summary: false,
        describe: 'Call every partition as a client would, until it has applied its log and answers.',
        run: (input: RestoreInput) => Promise.all(plan.logs.map((log) => findTail(input, log))),
      }),
      plan.subscriptions !== undefined &&
        subscriptions.from({
          name: 'resume subscriptions',
          describe: 'Ask Kafka, and resume only the subscriptions whose consumer groups are rewound.',
          isNeeded: () => tails.value.every(({ writable }) => writable),
          run: (input: RestoreInput) => resumeRewound(input),
        }),
      {
        name: 'freeze elections',
        summary: 'Freeze the leader elections that were frozen at the point.',
        describe:
          'Freeze the leader elections that were frozen at the point. ' +
          'This comes last, so that leaders can be elected first.',
        isNeeded: (input) => findFrozenElections(setOf(input.point)).length > 0,
        run: (input) => freezeElections(input, findFrozenElections(setOf(input.point))),
      },
    ],
    result: () => ({
      logs: held.value.map((log) => ({
        ...log,
        ...(tails.value.find(({ logId }) => logId === log.logId) ?? { writable: false }),
      })),
      missing: missing.value,
      keptAs: retained.value,
      backedUp: backedUp.value,
      ...omitUndefined({ pausedSubscriptions: subscriptions.optional }),
    }),
  };
}

async function fill({ keep, clock, cluster }: RestoreInput, keptAs: string): Promise<void> {
  const values = await keep.load(keptAs);
  // A store that was provisioned a moment ago has no leader yet. Each write is idempotent.
  const write = () => retry(clock, FILLING, () => cluster.registers.fill(values), mayPassWhileFilling);
  if (!isPortError(await attempt(write, 'conflict'))) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: 'Something else provisioned the nodes while they were waiting for the restored registers.',
    hint:
      `${PROVISIONING_ADVICE} Then stop the nodes, put fresh copies of their volumes in place, ` +
      'and plan again.',
  });
}

async function assertNoOtherCluster({ cluster, plan }: RestoreInput): Promise<void> {
  const nodes = await cluster.observe();
  const serving = plan.nodes.filter(
    ({ address, state }) => state !== 'serves' && identAt(nodes, address)?.node !== undefined,
  );
  if (serving.length === 0) return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: `${serving.map(({ name }) => name).join(', ')} started serving calls after the plan was made.`,
    hint: `Plan again. The nodes must not be provisioned in the meantime. ${PROVISIONING_ADVICE}`,
  });
}

async function beginWithSnapshots({ plan, partitionSnapshots, journal }: RestoreInput): Promise<void> {
  if (partitionSnapshots === undefined) return;
  await Promise.all(
    plan.logs.map(({ logId: id, snapshot }) =>
      beginWith(partitionSnapshots, {
        partitionId: Number(id),
        runId: journal.runId,
        ...(snapshot !== undefined && { snapshot }),
      }),
    ),
  );
}

async function saveRegisters({ plan, point, name, keep, journal }: RestoreInput, held: readonly HeldLog[]) {
  const set = setOf(point);
  const evidence = {
    configured: { name, fingerprint: BigInt(point.cluster.fingerprint) },
    sets: [set],
    markers: [],
    observed: [],
    stored: new Map(),
    stated: { plannedAt: plan.plannedAt },
  };
  const registers = registersAtPoint(evidence, new Map(held.map((log) => [Number(log.logId), log])));
  const values = new Map(registers.map((register) => [register.key, registerValue(register)]));
  return await keep.save(journal.runId, pauseSubscriptions(values, plan.subscriptions ?? []));
}
