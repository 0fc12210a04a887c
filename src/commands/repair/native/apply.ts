import { positionsIn } from '../../../core/archive.ts';
import { sumBy } from '../../../core/compare.ts';
import { DrError, isPortError, messageOf } from '../../../core/errors.ts';
import type { LogId, LogletId } from '../../../core/ids.ts';
import { encodeLogStep } from '../../../core/logSteps.ts';
import {
  type CopyRepair,
  changesChain,
  type LogRepair,
  listDeliveries,
  type RepairCounts,
  repairStepSchema,
  type SegmentRepair,
} from '../../../core/native/repair.ts';
import { byName, capital, inflect, listOf, logsText, names, plural } from '../../../core/text.ts';
import { logContext } from '../../../engines/native/cluster.ts';
import { eachLog } from '../../../engines/native/manyLogs.ts';
import { observeCluster } from '../../../engines/native/observe/clusterState.ts';
import { readAllRegisters } from '../../../engines/native/observe/observePoint.ts';
import { observeReconfigure } from '../../../engines/native/reconfigure/observe.ts';
import { dropDiscardedAttempts } from '../../../engines/native/restore/leftovers.ts';
import { recordCopies } from '../../../engines/native/verify/recordCopies.ts';
import {
  closeCopies,
  deliver,
  giveDescriptor,
  readRemainingWork,
  repairCopy,
} from '../../../engines/native/verify/repairCopies.ts';
import type { LogRepairInput } from '../../../engines/native/verify/repairInput.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import type { Draft } from '../../../plans/plan.ts';
import { applier, completePlan, type Procedure, runSteps, summarized } from '../../../plans/steps.ts';
import type { Journal } from '../../../runs/journal.ts';
import { type Step, type StepResult, stepResult } from '../../../runs/step.ts';
import { Pace } from '../../../system/pace.ts';
import { SendWindow } from '../../../system/sendWindow.ts';
import type { Applying } from '../../shared/planTarget.ts';
import { draftRepair, type RepairPlan, type RepairResult } from './draft.ts';

type Input = Applying<RepairPlan> & Pick<LogRepairInput, 'onRestored'>;

/** The context of the steps of one log. */
type LogInput = Input & LogRepairInput;

const DELETE_DISCARDED = 'delete the discarded copies';

/** A failure of one server or log is part of the result; any other error ends the run. */
export function repairSteps(plan: Draft<RepairPlan>): Procedure<Input, RepairResult> {
  const failed: { step: string; message: string }[] = [];
  const results: StepResult<unknown>[] = [];
  const noteFailure =
    (step: string) =>
    (error: unknown): undefined => {
      if (!isPortError(error)) throw error;
      failed.push({ step, message: error.message });
    };
  const tolerant = <Context>(step: Step<Context>): Step<Context> => {
    if (step.result !== undefined) results.push(step.result);
    return { ...step, onError: noteFailure(step.name) };
  };
  const repairLogs = async (input: Input): Promise<void> => {
    const { cluster } = input;
    const { clock, archive } = cluster;
    const shared = {
      pace: new Pace(clock, plan.bandwidthMiB),
      window: new SendWindow(clock, input.cluster.archive?.objectBytes),
    };
    await eachLog(plan.logs, async (planned) => {
      const now = await readRemainingWork(cluster, planned).catch(
        noteFailure(encodeLogStep({ logId: planned.logId, action: 'check' })),
      );
      if (now === undefined) return;
      // An archive caches only a few objects, so logs that shared one would displace each other's.
      const own = archive ? { ...cluster, archive: archive.withRepository(archive.repository) } : cluster;
      await runSteps(logSteps(now.log).map(tolerant), {
        ...input,
        ...shared,
        cluster: own,
        chain: now.chain,
      });
    });
  };
  const { toEnd = [], discarded = [] } = plan;
  const endSteps = toEnd.map(
    ({ logId, logletId }): Step<Input> => ({
      name: encodeLogStep({ logId, action: 'reconfigure' }),
      describe: `Seal loglet ${logletId} of log ${logId}, which has too few servers, and continue in a new one on more servers.`,
      run: (input) => endLoglet(input, logId, logletId),
      onError: (error) => {
        if (!(error instanceof DrError) && !isPortError(error)) throw error;
        failed.push({ step: encodeLogStep({ logId, action: 'reconfigure' }), message: error.message });
      },
    }),
  );
  // The ends of these segments are not known when the plan is made, so their copies are planned by the step.
  const copyEnded = async (input: Input): Promise<RepairCounts> => {
    const ended = new Set(toEnd.map(({ logletId }) => logletId));
    const result = await repairChosen(input, plan, (_, { logletId }) => ended.has(logletId));
    failed.push(...result.failed);
    return { added: result.added, healed: result.healed };
  };
  return {
    steps: [
      ...plan.descriptors.map((one) =>
        tolerant<Input>({
          name: `loglet ${one.logletId}: give ${one.server} its descriptor again`,
          summary: `Restore the damaged descriptors on ${one.server}.`,
          describe:
            `Restore the descriptor of loglet ${one.logletId} on ${one.server}, ` +
            `from ${one.sources.join(', ')}, so that the copy can be used again.`,
          run: ({ cluster }) => giveDescriptor(cluster, one),
        }),
      ),
      // This frees the space for the new copies.
      discarded.length > 0 &&
        tolerant<Input>({
          name: DELETE_DISCARDED,
          describe: `Delete the copies of ${logsText(discarded)} that a restore gave up when it lost a server.`,
          run: async ({ cluster }) => {
            const registers = [...(await readAllRegisters(cluster))];
            const planned = new Set(discarded);
            const chosen = new Map(registers.filter(([id]) => planned.has(id)));
            const message = await dropDiscardedAttempts(cluster, chosen);
            if (message !== undefined) failed.push({ step: DELETE_DISCARDED, message });
          },
        }),
      { inner: plan.logs.flatMap(logSteps), run: repairLogs },
      { inner: endSteps, run: (input) => eachLog(endSteps, (step) => runSteps([step], input)) },
      toEnd.length > 0 &&
        tolerant(
          stepResult(repairStepSchema).from({
            name: 'copy the sealed loglets',
            describe: 'Copy the entries of the sealed loglets to more servers, and record the new copies.',
            run: copyEnded,
          }),
        ),
    ],
    result: async ({ cluster }) => {
      const done = results.flatMap(({ optional }) => (optional as RepairCounts | undefined) ?? []);
      const after = draftRepair({ ...plan, observed: await observeCluster(cluster) });
      return {
        added: sumBy(done, (one) => one.added),
        healed: sumBy(done, (one) => one.healed),
        failed,
        left: after.left,
        again: after.decision !== 'nothing to do',
      };
    },
  };
}

export const applyRepair = applier(repairSteps);

/**
 * Plans and applies the repair of some ended segments, within one step of another run. The result includes the
 * problems of that plan.
 */
export async function repairChosen(
  { cluster, journal: { runId }, onRestored }: Pick<Input, 'cluster' | 'journal' | 'onRestored'>,
  request: Pick<RepairPlan, 'replace' | 'bandwidthMiB'>,
  isChosen: (logId: LogId, segment: SegmentRepair) => boolean,
): Promise<RepairResult & Pick<RepairPlan, 'problems'>> {
  const whole = draftRepair({
    ...request,
    cluster: { id: cluster.clusterId, name: cluster.name },
    observed: await observeCluster(cluster),
  });
  const logs = whole.logs
    .map((log) => ({ ...log, segments: log.segments.filter((segment) => isChosen(log.logId, segment)) }))
    .filter(({ segments }) => segments.length > 0);
  const plan = completePlan<RepairPlan>(
    { ...whole, descriptors: [], discarded: [], logs, toEnd: [] },
    repairSteps,
  );
  // The stores record the progress, so these steps need no journal.
  const journal: Journal = { runId, step: (_, run) => run(), report: () => [] };
  const result = await applyRepair({ cluster, plan, journal, ...(onRestored && { onRestored }) });
  return { ...result, problems: whole.problems };
}

/** Does nothing if another client has already replaced the loglet. */
async function endLoglet({ cluster, plan }: Input, logId: LogId, suspect: LogletId): Promise<void> {
  const request = { exclude: plan.replace.filter((id) => cluster.logServers.has(id)) };
  // This throws if the servers were rolled back, so that a new loglet would reuse committed positions.
  await observeReconfigure(cluster, logId, request);
  await reconfigure(logContext(cluster, logId), { ...request, suspect });
}

/**
 * A copy is closed, and therefore sealed, before any entry is added to it. New copies are made from complete
 * ones, and the chain lists them only once they are complete too.
 */
function logSteps(log: LogRepair): Step<LogInput>[] {
  const { logId, segments } = log;
  const moved = segments.filter(changesChain);
  const copies = segments.flatMap((segment) => segment.copies);
  const servers = [...new Set(copies.map(({ server }) => server))].sort(byName);
  const completing = `Repair ${plural(copies.length, 'incomplete or damaged copy')} on ${names(servers)}.`;
  return listOf<Step<LogInput>>(
    ...segments.flatMap((segment) => [
      segment.close && {
        name: encodeLogStep({ logId, segment: segment.index, action: 'close' }),
        summary: 'Close the copies that were left open.',
        describe:
          `Notify ${segment.close.servers.join(', ')} that segment ${segment.index} of ` +
          `log ${logId} ended at ${segment.end}.`,
        run: (input: LogInput) => closeCopies(input, segment),
      },
      ...summarized(
        completing,
        segment.copies.map((copy) =>
          copyStep(
            encodeLogStep({ logId, segment: segment.index, action: 'complete', server: copy.server }),
            `${whatIsDone(copy)} segment ${segment.index} of log ${logId} on ${copy.server}, ` +
              `from ${listOf<string>(...copy.sources, segment.archive && 'the repository').join(', ')}.`,
            (input, progress) => repairCopy(input, segment, copy, progress),
          ),
        ),
      ),
    ]),
    ...listDeliveries(log).map((delivery) =>
      copyStep(
        encodeLogStep({ logId, action: `copy to ${delivery.to}` }),
        `Copy ${listed(delivery.copies.map(({ segment }) => segment))} of log ${logId} to ${delivery.to}.` +
          (delivery.copies.some(({ segment }) => segment.archive)
            ? ' Restored entries come from the repository.'
            : ''),
        (input, progress) => deliver(input, delivery, progress),
      ),
    ),
    moved.length > 0 && {
      name: encodeLogStep({ logId, action: 'record the copies' }),
      describe:
        `Record the new locations of the copies of ${listed(moved)} in the chain of log ${logId}. ` +
        'This interrupts no append.',
      run: ({ cluster }) => recordCopies(cluster, log),
    },
  );
}

/** A step that copies entries, and shows its progress. */
function copyStep(
  name: string,
  describe: string,
  copy: (input: LogInput, progress: (detail: string) => void) => Promise<RepairCounts>,
): Step<LogInput> {
  const run = async (input: LogInput): Promise<RepairCounts> => {
    const stage = input.cluster.reporter.stage(name);
    try {
      const result = await copy(input, (detail) => stage.update(detail));
      // The result has the totals, and a line for each copy would push it off the screen.
      if (stage.dismiss) stage.dismiss();
      else stage.done(`${result.added} added, ${result.healed} healed`);
      return result;
    } catch (error) {
      stage.failed(messageOf(error));
      throw error;
    }
  };
  return stepResult(repairStepSchema).from({ name, describe, run });
}

const LISTED = 6;

/** Formats a list such as `segments 0, 1, 2 and 97 more`. */
function listed(segments: readonly SegmentRepair[]): string {
  const indices = segments.slice(0, LISTED).map(({ index }) => String(index));
  const rest = segments.length - indices.length;
  return `${inflect(segments.length, 'segment')} ${indices.join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`;
}

function whatIsDone({ missing, damaged }: CopyRepair): string {
  const work = listOf(
    damaged.length > 0 && `replace ${plural(positionsIn(damaged), 'damaged entry')}`,
    missing && `add ${plural(missing.to - missing.from, 'entry')} (${missing.from} to ${missing.to})`,
  );
  return `${capital(work.join(' and '))} in`;
}
