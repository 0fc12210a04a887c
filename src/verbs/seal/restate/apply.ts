import { EXIT } from '../../../core/errorCatalogue.ts';
import { attempt, DrError, isPortError, refusal } from '../../../core/errors.ts';
import { type LogTail, logTailSchema } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { formatReplication, toNodeId } from '../../../core/restate/values.ts';
import { anyOfText, listOf, names } from '../../../core/text.ts';
import { describeUnconfirmed, findTail } from '../../../engines/restate/observe/tails.ts';
import { assertTakesChains, extendBehind } from '../../../engines/restate/registers/extend.ts';
import { refuseByDecision } from '../../../plans/flow.ts';
import type { Draft } from '../../../plans/plan.ts';
import { type Procedure, planner, runProcedure } from '../../../plans/steps.ts';
import { endingText, titleOf } from '../../../plans/text.ts';
import { stepResult } from '../../../runs/step.ts';
import type { RestateApplying, RestatePlanKind } from '../../planTarget.ts';
import { adviseAfterEndLog } from './advice.ts';
import { draftEndLog, type EndLogPlan, endedStepSchema } from './plan.ts';

/**
 * Seals a log and continues it in a new segment. Restate seals first and writes the chain second, so a log
 * that is sealed while the metadata store is down accepts no records until the store is back. The settings
 * change before the new segment is created, because Restate immediately seals a segment that has fewer copies
 * than the settings require.
 */
function endLogSteps(plan: Draft<EndLogPlan>): Procedure<RestateApplying<EndLogPlan>, LogTail> {
  const { extension, last, logId, command } = plan;
  const [sealed, tail] = [stepResult(endedStepSchema), stepResult(logTailSchema)];
  return {
    steps: [
      { name: 'prove the store', describe: 'Check that the metadata store accepts writes.', run: prove },
      extension?.changesSettings && {
        name: 'change the settings',
        describe:
          `Set the replication of logs and partitions to ${formatReplication(extension.replication)}. ` +
          'Otherwise Restate would seal the new segment again, because it does not match the settings.',
        run: ({ cluster }) =>
          cluster.setReplication({ log: extension.replication, partition: extension.replication }),
      },
      !last.sealedInChain &&
        command === 'seal' &&
        sealed.from({
          name: 'seal',
          describe:
            `Seal loglet ${last.logletId}, which ends log ${logId} there. ` +
            'Restate continues the log in a new segment with its next record.',
          run: ({ cluster }) => cluster.seal({ logId: Number(logId), reason: 'vlog-dr' }),
        }),
      extension && {
        name: 'extend',
        describe:
          'Add a new segment after it, ' +
          `on ${extension.nodeset.join(', ')} with ${formatReplication(extension.replication)}.`,
        run: ({ cluster, clock }) =>
          extendBehind({ cluster, clock }, last.index, {
            logId: Number(logId),
            replication: extension.replication,
            nodeset: extension.nodeset.map(toNodeId),
            sequencer: toNodeId(extension.sequencer),
          }),
      },
      extension &&
        tail.from({
          name: 'verify',
          describe: 'Find the tail of the log, to check that it accepts records again.',
          run: (input) => findTail(input, { logId }),
        }),
    ],
    result: () =>
      tail.optional ?? { logId, writable: false, ...(sealed.optional && { tail: sealed.optional.lsn }) },
  };
}

async function prove({ cluster }: RestateApplying<EndLogPlan>): Promise<void> {
  const error = await attempt(() => assertTakesChains(cluster));
  if (isPortError(error))
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message:
        `The metadata store does not accept writes (${error.message}). ` +
        'Nothing was sealed, because the log would stop accepting records.',
      cause: error,
    });
}

export const endLogKind: RestatePlanKind<EndLogPlan> = {
  steps: endLogSteps,
  text: endLogText,
  next: adviseAfterEndLog,
  refuseUnlessApplicable: (plan) => {
    if (plan.decision === 'refuse' && plan.store.state !== 'serves')
      throw refusal('E_METASTORE_UNAVAILABLE', {
        message: plan.problems.join(' '),
        hint: 'Run `vlog-dr rebuild-metastore`, then run this command again.',
      });
    refuseByDecision(plan, 'E_UNSEALABLE');
  },
  apply: async (plan, parts) => {
    const result = await runProcedure(endLogSteps(plan), { ...parts, plan });
    const isDone = plan.command === 'seal' || result.writable;
    return {
      results: { result },
      text: endedText(plan, result),
      exit: isDone ? EXIT.done : EXIT.attention,
    };
  },
};

/** Formats a plan to seal or reconfigure a Restate log for the operator to review. */
function endLogText(plan: EndLogPlan): string {
  const { last, extension, store } = plan;
  const majority = {
    yes: 'an f-majority',
    'with risk': 'an f-majority only with nodes that lost data',
    no: 'NO f-majority',
  };
  const unreachable = last.silent.length > 0 ? ` Unreachable: ${names(last.silent)}.` : '';
  return listOf(
    titleOf(plan, `${plan.command} log ${plan.logId}`),
    `Its last loglet is ${last.logletId}, segment ${last.index}, ` +
      `from ${last.start} on, on ${names(last.nodeset)} ${last.replication}` +
      `${last.sealedInChain ? '; the chain marks it as sealed' : ''}.`,
    `Answering: ${names(last.responders)}: ${majority[last.majority]}.${unreachable}`,
    last.wouldSettle.length > 0 && `To resolve this, bring back any of these: ${anyOfText(last.wouldSettle)}`,
    extension !== undefined &&
      `The log will continue on ${names(extension.nodeset)} with ` +
        `${formatReplication(extension.replication)}.`,
    `Metadata store: ${store.state === 'serves' ? 'serves' : 'NOT SERVING'}`,
    ...endingText(plan),
  ).join('\n');
}

function endedText(plan: EndLogPlan, { tail, writable, ...why }: LogTail): string {
  if (plan.command === 'seal')
    return (
      `Log ${plan.logId} was sealed at ${tail ?? 'the position recorded in the chain'}. ` +
      'It continues in a new segment with its next record.'
    );
  return writable
    ? `Log ${plan.logId} accepts records again; its tail is ${tail}.`
    : `Log ${plan.logId} ${describeUnconfirmed(why, 'ACCEPTS NO RECORDS yet')}.`;
}

export const planEndLog = planner(draftEndLog, endLogSteps);
