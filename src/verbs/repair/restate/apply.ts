import { nextCommand } from '../../../core/commandLine.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import { CHAINS, type Chains, NODES } from '../../../core/restate/values.ts';
import type { ExtendRequest } from '../../../engines/restate/Cluster.ts';
import { mustTakeChains } from '../../../engines/restate/extend.ts';
import { decodeNodes } from '../../../engines/restate/format/decode.ts';
import { patchChains, patchNodes } from '../../../engines/restate/format/encode.ts';
import { formatReplication } from '../../../engines/restate/format/flexbuffers.ts';
import type { RestateParts } from '../../../engines/restate/observe.ts';
import type { PlanKind, RestateApplying } from '../../../plans/flow.ts';
import type { Draft } from '../../../plans/plan.ts';
import { type Procedure, planner, runProcedure, StepResult } from '../../../plans/steps.ts';
import { endingText, listOf, titleOf } from '../../../plans/text.ts';
import { retry } from '../../../system/retry.ts';
import { lookAtCopies } from './observe.ts';
import {
  type CopiesResult,
  copiesOf,
  copiesResultSchema,
  draftCopies,
  newSegments,
  type RestateRepairPlan,
  type ThinLog,
  thinLogs,
  withoutThin,
} from './plan.ts';

type Input = RestateApplying<RestateRepairPlan>;

/** A large state takes its time to be copied; the cluster works meanwhile, and goes on with it alone. */
const COPIES_MS = 5 * 60_000;
const TRY_MS = 60_000;
const LOOK_AGAIN_MS = 250;
/** A node that has just become the controller takes a trim, and does nothing. */
const TRIMS = 5;
const CHANGE_AGAIN_MS = 1_000;

/**
 * Snapshots first: partitions move to new nodes as soon as the settings let them, and one that begins without a snapshot reads
 * the log from its beginning, and stops before the first record that is gone.
 */
function repairSteps({
  replace,
  gone,
  partitions,
  snapshots,
  replication,
}: Draft<RestateRepairPlan>): Procedure<Input, readonly CopiesResult[]> {
  const copies = new StepResult<readonly CopiesResult[]>(copiesResultSchema.array());
  const trimmed =
    ' Records that lost nodes had a copy of are trimmed, for the snapshots hold what came of them: a new node would wait for ever for one that is gone. Restore points from before then cannot be restored any more.';
  return {
    steps: [
      ...(snapshots ? partitions : []).map((id) => ({
        name: `snapshot ${id}`,
        describe: `Put the state of partition ${id} into the snapshot repository: a new node begins there.`,
        run: (input: Input) => until(input, () => input.parts.cluster.snapshotPartition(id)),
      })),
      replace.length > 0 && {
        name: 'take out',
        describe: `Take ${replace.map(({ name }) => name).join(', ')} out of all logs, for good. Every record of theirs is on another node.`,
        run: (input) => until(input, () => takeOut(input)),
      },
      ...gone.map(({ id, name }) => ({
        name: `forget ${id}`,
        describe: `Take ${name} out of the metadata store: it would count for its majority for ever.`,
        run: (input: Input) => until(input, () => input.parts.cluster.removeFromStore(Number(id.slice(1)))),
      })),
      {
        name: 'replication',
        describe: `Have ${formatReplication(replication)} for logs and partitions: Restate makes the copies.`,
        run: (input) =>
          until(input, () =>
            input.parts.cluster.setReplication({ log: replication, partition: replication }),
          ),
      },
      copies.from({
        name: 'await the copies',
        describe: `Wait until every log and every partition has them. A log that still counts on a lost node gets a new segment.${snapshots ? trimmed : ''}`,
        run: awaitCopies,
      }),
    ],
    result: () => copies.value,
  };
}

/** Each step finds its own work, and the cluster changes the same registers meanwhile. */
function until({ clock }: Input, act: () => Promise<void>): Promise<void> {
  return retry(clock, { forMs: TRY_MS, everyMs: LOOK_AGAIN_MS }, act);
}

/** Until the store shows it: others write the same register. */
async function takeOut(input: Input): Promise<void> {
  const { plan, parts } = input;
  const { cluster } = parts;
  const current = await cluster.registers.get(NODES);
  const nodes = current && decodeNodes(current.bytes);
  if (current === undefined || nodes?.ok !== true)
    throw new DrError('E_METASTORE_LOST', {
      message: `The metadata store has no sound ${NODES}. No node was taken out.`,
      hint: 'Run `vlog-dr rebuild-metastore`.',
    });
  const ids = new Set(plan.replace.map(({ id }) => Number(id.slice(1))));
  const changes = nodes.value.nodes.flatMap(({ id, storageState }) =>
    ids.has(id) && storageState !== 'disabled' ? [[id, { storageState: 'disabled' as const }] as const] : [],
  );
  if (changes.length === 0) return;
  const version = current.version + 1;
  const bytes = patchNodes(current.bytes, version, new Map(changes));
  await cluster.registers.compareAndSet(NODES, current.version, { version, bytes });
  await takeOut(input);
}

/**
 * Restate makes the copies. It does not copy old records, and a node that began to read a log stops for good before one that is gone:
 * it begins again with a snapshot once these are trimmed.
 */
async function awaitCopies({ plan, parts, clock }: Input): Promise<readonly CopiesResult[]> {
  const { cluster } = parts;
  const deadline = clock.now() + COPIES_MS;
  const trims = new Map<number, number>();
  let failed = new Map<number, string>();
  for (;;) {
    const situation = await lookAtCopies(parts);
    const copies = plan.partitions.map((id) => copiesOf(situation, id, plan.replication));
    const thin = plan.snapshots ? thinLogs(situation) : [];
    const isWhole = copies.every((one) => one.isWhole);
    if (isWhole && thin.length === 0) return copies;
    if (clock.now() > deadline)
      return copies.map((one) => ({
        ...one,
        problems: listOf(...one.problems, !one.isWhole && (failed.get(one.partition) ?? false)),
      }));
    const moves = newSegments(situation, plan.replication);
    failed = await extend(parts, moves);
    const refused = thin.filter(({ logId }) => (trims.get(logId) ?? 0) >= TRIMS);
    await dropFromChains(parts, situation.chains, refused).catch(passPortErrors);
    for (const { logId, end, archived } of thin) {
      const isKept = archived + 1n >= end;
      if (isKept) trims.set(logId, (trims.get(logId) ?? 0) + 1);
      await (isKept ? cluster.trim(logId, archived) : cluster.snapshotPartition(logId)).catch(passPortErrors);
    }
    await clock.sleep(thin.length + moves.length > 0 ? CHANGE_AGAIN_MS : LOOK_AGAIN_MS);
  }
}

/**
 * Restate's trim ends at the first segment that has too few log-servers left, every time, and never reaches those behind it.
 * So its last step is done for it: readers take what is below the first segment for trimmed.
 */
async function dropFromChains(
  { cluster }: RestateParts,
  seen: Chains,
  thin: readonly ThinLog[],
): Promise<void> {
  const shorter = withoutThin(seen, thin);
  if (shorter.size === 0) return;
  await mustTakeChains(cluster);
  const current = await cluster.registers.get(CHAINS);
  if (current?.version !== seen.version) return;
  const version = current.version + 1;
  const bytes = patchChains(current.bytes, version, shorter);
  await cluster.registers.compareAndSet(CHAINS, current.version, { version, bytes });
}

/** Ends at the first failure, for the store may be gone. Tells why, for each log that got no segment. */
async function extend(
  { cluster }: RestateParts,
  requests: readonly ExtendRequest[],
): Promise<Map<number, string>> {
  let done = 0;
  try {
    if (requests.length > 0) await mustTakeChains(cluster);
    for (const request of requests) {
      await cluster.sealAndExtend(request);
      done += 1;
    }
    return new Map();
  } catch (error) {
    if (!isPortError(error)) throw error;
    return new Map(
      requests.slice(done).map(({ logId }) => [logId, `It got no new segment (${error.message}).`]),
    );
  }
}

/** The next look finds the same work again. */
function passPortErrors(error: unknown): void {
  if (!isPortError(error)) throw error;
}

export const restateRepairKind: PlanKind<RestateRepairPlan> = {
  steps: repairSteps,
  text: (plan) =>
    [
      titleOf(plan, `${formatReplication(plan.replication)} for every log and partition`),
      ...endingText(plan),
    ].join('\n'),
  refuseUnlessApplicable: ({ decision, problems }) => {
    if (decision !== 'refuse') return;
    const message = `${problems.join(' ')} Nothing was changed.`;
    throw new DrError('E_STILL_NEEDED', { message, hint: 'Do what is named above, and plan again.' });
  },
  apply: async (plan, parts) => {
    const copies = await runProcedure(repairSteps(plan), { ...parts, plan });
    const short = copies.filter(({ isWhole }) => !isWhole);
    const text = [
      `${copies.length - short.length} of ${copies.length} partitions and their logs have ${formatReplication(plan.replication)}.`,
      ...short.map(({ partition, problems }) => `  WARN partition ${partition}: ${problems.join(' ')}`),
    ].join('\n');
    return {
      results: { copies },
      text,
      next: nextCommand(short.length === 0 ? 'backup' : 'assess'),
      exit: short.length === 0 ? EXIT.done : EXIT.attention,
    };
  },
};

export const planCopies = planner(draftCopies, repairSteps);
