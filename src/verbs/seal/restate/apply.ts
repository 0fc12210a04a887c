import { EXIT } from '../../../core/errorCatalogue.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import { nodeIdOf } from '../../../core/restate/values.ts';
import { restateParts } from '../../../engines/connection.ts';
import { extendBehind, mustTakeChains } from '../../../engines/restate/extend.ts';
import { formatReplication } from '../../../engines/restate/format/flexbuffers.ts';
import type { RestateParts } from '../../../engines/restate/observe.ts';
import { findTail, type LogTail, logTailSchema } from '../../../engines/restate/tails.ts';
import { type PlanKind, refuseByDecision } from '../../../plans/flow.ts';
import type { Journal } from '../../../plans/runs/journal.ts';
import { eitherOf, endingText, listOf, names, titleOf } from '../../../plans/text.ts';
import type { Clock } from '../../../system/ports.ts';
import { type EndLogPlan, endedStepSchema } from './plan.ts';

interface EndLogApplyInput {
  readonly parts: RestateParts;
  readonly plan: EndLogPlan;
  readonly journal: Journal;
  readonly clock: Clock;
}

/**
 * Ends a log and lets it go on. The order, and what each place in it survives:
 *
 *   1. prove          the store takes writes: the engine seals first and writes second, and a log that was sealed
 *                     without a store took no records until it was back.
 *   2. settings       before the new segment: one that has less than the settings ask for is sealed again at once.
 *   3. seal, or extend and verify
 */
async function applyEndLog(input: EndLogApplyInput): Promise<LogTail> {
  const { plan, journal, parts } = input;
  const { cluster } = parts;
  const { extension } = plan;
  const logId = Number(plan.logId);
  await journal.step('prove the store', () => prove(input));
  if (extension?.changesSettings === true) {
    const { replication } = extension;
    await journal.step('change the settings', () =>
      cluster.setReplication({ log: replication, partition: replication }),
    );
  }
  const isSealing = !plan.last.sealedInChain && plan.command === 'seal';
  const sealed = isSealing
    ? await journal.step('seal', () => cluster.seal({ logId, reason: 'vlog-dr' }), endedStepSchema.parse)
    : undefined;
  if (extension === undefined)
    return { logId: plan.logId, writable: false, ...(sealed !== undefined && { tail: sealed.lsn }) };
  await journal.step('extend', () =>
    extendBehind(cluster, plan.last.index, {
      logId,
      replication: extension.replication,
      nodeset: extension.nodeset.map(nodeIdOf),
      sequencer: nodeIdOf(extension.sequencer),
    }),
  );
  return await journal.step('verify', () => findTail(input, { logId: plan.logId }), logTailSchema.parse);
}

async function prove({ parts }: EndLogApplyInput): Promise<void> {
  try {
    await mustTakeChains(parts.cluster);
  } catch (error) {
    if (!isPortError(error)) throw error;
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message: `The metadata store takes no writes (${error.message}). Nothing was sealed: without it the log would take no records any more.`,
      cause: error,
    });
  }
}

export const endLogKind: PlanKind<EndLogPlan> = {
  text: endLogText,
  refuseUnlessApplicable: (plan) => {
    if (plan.decision === 'refuse' && plan.store.state !== 'serves')
      throw new DrError('E_METASTORE_UNAVAILABLE', {
        message: `${plan.problems.join(' ')} Nothing was changed.`,
        hint: 'Run `vlog-dr rebuild-metastore`, then this again.',
      });
    refuseByDecision(plan, 'E_UNSEALABLE');
  },
  apply: async (plan, { connection, journal }) => {
    const result = await applyEndLog({
      plan,
      journal,
      clock: connection.clock,
      parts: restateParts(connection),
    });
    const isDone = plan.command === 'seal' || result.writable;
    return {
      results: { result },
      text: endedText(plan, result),
      exit: isDone ? EXIT.done : EXIT.attention,
    };
  },
};

/** The end of a log of Restate, as the person reads it who has to say yes. */
function endLogText(plan: EndLogPlan): string {
  const { last, extension, store } = plan;
  const majority = {
    yes: 'an f-majority',
    'with risk': 'an f-majority only with nodes that lost data',
    no: 'NO f-majority',
  };
  return listOf(
    titleOf(plan, `${plan.command} log ${plan.logId}`),
    `Its last loglet is ${last.logletId}, segment ${last.index}, from ${last.start} on, on ${names(last.nodeset)} ${last.replication}${last.sealedInChain ? '; the chain marks it as sealed' : ''}.`,
    `Answering: ${names(last.responders)}: ${majority[last.majority]}.${last.silent.length > 0 ? ` Silent: ${names(last.silent)}.` : ''}`,
    last.wouldSettle.length > 0 &&
      `The return of any of these would settle it: ${eitherOf(last.wouldSettle)}`,
    extension !== undefined &&
      `It goes on, on ${names(extension.nodeset)} with ${formatReplication(extension.replication)}.`,
    `Metadata store: ${store.state === 'serves' ? 'serves' : 'DOES NOT SERVE'}`,
    ...endingText(plan),
  ).join('\n');
}

function endedText(plan: EndLogPlan, { tail, writable, detail }: LogTail): string {
  if (plan.command === 'seal')
    return `Log ${plan.logId} was ended at ${tail ?? 'where the chain says'}. It goes on in a new segment with its next record.`;
  return writable
    ? `Log ${plan.logId} takes records again; its tail is ${tail}.`
    : `Log ${plan.logId} TAKES NO RECORDS yet (${detail ?? 'no answer'}).`;
}
