import { positionsIn } from '../../../core/archive.ts';
import type { Chain, Segment } from '../../../core/chain.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { isPortError, messageOf, PortError } from '../../../core/errors.ts';
import { logsText } from '../../../core/logNames.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import { lookAt } from '../../../engines/native/clusterState.ts';
import { askAll, describeReplies } from '../../../log/client/askAll.ts';
import { stopIfFenced } from '../../../log/client/loglets/loglet.ts';
import { logletOf } from '../../../log/client/loglets/loglets.ts';
import { type Applying, type PlanKind, refuseByDecision } from '../../../plans/flow.ts';
import { endingText, names, someOf, titleOf } from '../../../plans/text.ts';
import { copyEntries, deliver, descriptorFrom, Pace, recordCopies } from './copies.ts';
import { planRepair } from './plan.ts';
import {
  type CopyRepair,
  closeStep,
  copyStep,
  type DescriptorRepair,
  deliveriesOf,
  deliverStep,
  descriptorStep,
  type LogRepair,
  type Repaired,
  type RepairPlan,
  recordStep,
  repairStepSchema,
  type SegmentRepair,
  untrimmed,
} from './schema.ts';

/**
 *   heal    descriptors, alone: a copy that has its own again is no longer short of anything, or of less.
 *   check   the register must still say of a log's segments what was planned on; an end that moved is never repaired to, and
 *           what was trimmed since needs no copies.
 *   close   first: it seals a store that slept through the end, and fixes above what nothing may be added.
 *   copy    chunk by chunk, under the register's generation: a later recovery's fence stops it at once. First what
 *           members lack, then new copies of what is whole.
 *   record  compare-and-set; the chain names a new copy only when its store says that it is whole.
 *
 * A member that falls silent costs its own copy only. Killed anywhere and run again it ends the same: stores compare
 * what they have already.
 */
export async function applyRepair(input: Applying<RepairPlan>): Promise<Repaired> {
  const { cluster, plan } = input;
  const done: { added: number; healed: number }[] = [];
  const failed: { step: string; message: string }[] = [];
  for (const one of plan.descriptors) {
    const step = descriptorStep(one);
    await attempt(failed, step, () => input.journal.step(step, () => giveDescriptor(cluster, one)));
  }
  for (const planned of plan.logs) {
    const now = await attempt(failed, `log ${planned.logId}: check`, () => stillDue(cluster, planned));
    if (now === undefined) continue;
    const { chain, log } = now;
    const pace = new Pace(cluster.clock, plan.bandwidthMiB);
    for (const segment of log.segments) {
      await attempt(failed, closeStep(log.logId, segment), () => closeCopies(input, chain, segment));
      for (const copy of segment.copies) {
        const step = copyStep(log.logId, segment, copy);
        const result = await attempt(failed, step, () =>
          repairCopy(input, { chain, segment, copy, pace, step }),
        );
        if (result !== undefined) done.push(result);
      }
    }
    for (const delivery of deliveriesOf(log)) {
      const step = deliverStep(log.logId, delivery);
      const result = await attempt(failed, step, () =>
        shown(input, step, (progress) => deliver(cluster, chain, delivery, { pace, progress })),
      );
      if (result !== undefined) done.push(result);
    }
    if (log.segments.some(({ laterCopies }) => laterCopies !== undefined))
      await attempt(failed, recordStep(log.logId), () =>
        input.journal.step(recordStep(log.logId), () => recordCopies(cluster, log)),
      );
  }
  const after = planRepair({ cluster: plan.cluster, look: await lookAt(cluster), replace: plan.replace });
  return {
    added: done.reduce((sum, one) => sum + one.added, 0),
    healed: done.reduce((sum, one) => sum + one.healed, 0),
    failed,
    left: after.left,
    again: after.decision !== 'nothing to do',
  };
}

/** A failure of one server or log is part of the result; anything else ends the run. */
async function attempt<T>(
  failed: { step: string; message: string }[],
  step: string,
  run: () => Promise<T>,
): Promise<T | undefined> {
  try {
    return await run();
  } catch (error) {
    if (!isPortError(error)) throw error;
    failed.push({ step, message: error.message });
    return undefined;
  }
}

async function stillDue(
  { metaStore }: Cluster,
  planned: LogRepair,
): Promise<{ readonly chain: Chain; readonly log: LogRepair }> {
  const chain = await metaStore.get(planned.logId);
  if (chain !== undefined) {
    const log = untrimmed(planned, chain);
    if (log.segments.every((segment) => segmentIn(chain, segment)?.end === segment.end))
      return { chain, log };
  }
  throw new PortError('conflict', {
    subject: 'the register',
    message: 'it no longer holds the segments that this was planned on. Nothing was changed in this log',
  });
}

function segmentIn(chain: Chain, { logletId }: SegmentRepair): Segment | undefined {
  return chain.segments.find((segment) => segment.logletId === logletId);
}

async function closeCopies(
  { cluster, journal }: Applying<RepairPlan>,
  chain: Chain,
  segment: SegmentRepair,
): Promise<void> {
  const { close } = segment;
  const inChain = segmentIn(chain, segment);
  if (close === undefined || inChain === undefined) return;
  await journal.step(closeStep(chain.logId, segment), async () => {
    const survey = await logletOf(inChain, cluster.logServers).close(chain.generation, close.record);
    const refused = survey.replies.filter(
      (reply) => reply.said !== 'yes' && close.servers.includes(reply.serverId),
    );
    if (refused.length > 0)
      throw new PortError('unavailable', { subject: 'close', message: describeReplies(refused) });
  });
}

function repairCopy(
  input: Applying<RepairPlan>,
  work: {
    readonly chain: Chain;
    readonly segment: SegmentRepair;
    readonly copy: CopyRepair;
    readonly pace: Pace;
    readonly step: string;
  },
): Promise<Amount> {
  const { missing, damaged, sources, server: target } = work.copy;
  const { generation } = work.chain;
  const task = { generation, logletId: work.segment.logletId, target, sources, pace: work.pace };
  const { logServers } = input.cluster;
  return shown(input, work.step, async () => {
    // A store that slept through the end is still open where no close record could be made: the successor is on no server that answers.
    await logServers.get(target)?.seal(generation, [task.logletId]);
    for (const span of damaged) await copyEntries(logServers, task, span);
    if (missing !== undefined) await copyEntries(logServers, task, missing);
    return {
      added: missing === undefined ? 0 : Number(missing.to - missing.from),
      healed: Number(positionsIn(damaged)),
    };
  });
}

interface Amount {
  readonly added: number;
  readonly healed: number;
}

/** A step of the journal that says how far it is. */
function shown(
  { cluster, journal }: Applying<RepairPlan>,
  step: string,
  run: (progress: (detail: string) => void) => Promise<Amount>,
): Promise<Amount> {
  return journal.step(
    step,
    async () => {
      const stage = cluster.reporter.stage(step);
      try {
        const result = await run((detail) => stage.update(detail));
        stage.done(`${result.added} added, ${result.healed} healed`);
        return result;
      } catch (error) {
        stage.failed(messageOf(error));
        throw error;
      }
    },
    repairStepSchema.parse,
  );
}

/** The store compares digests: another descriptor than the one that was damaged is refused. */
async function giveDescriptor(
  { logServers }: Pick<Cluster, 'logServers'>,
  { server, logletId, generation, sources }: DescriptorRepair,
): Promise<void> {
  const known = await descriptorFrom(logServers, sources, logletId);
  const given = await askAll(logServers, [server], (target) => target.provision(generation, known));
  stopIfFenced(generation, given);
  if (given.every((reply) => reply.said === 'yes')) return;
  throw new PortError('unavailable', { subject: `loglet ${logletId}`, message: describeReplies(given) });
}

/** A repair as the person reads it who has to say yes. */
export function repairText(plan: RepairPlan): string {
  const segments = plan.logs.reduce((sum, log) => sum + log.segments.length, 0);
  return [
    titleOf(
      plan,
      segments === 0
        ? 'no segment can be repaired'
        : `repair ${segments} segment${segments === 1 ? '' : 's'}`,
    ),
    ...leftText(plan.left),
    ...silentText(plan),
    ...endingText(plan),
  ].join('\n');
}

/** A server that is only silent may return with what it holds; so that takes a word of the operator. */
function silentText({ left, replace }: RepairPlan): string[] {
  const silent = [
    ...new Set(left.filter((one) => one.because === 'it does not answer').map((one) => one.server)),
  ];
  if (silent.every((id) => replace.includes(id))) return [];
  return [
    `  If ${names(silent)} ${silent.length === 1 ? 'does' : 'do'} not return soon: \`vlog-dr repair --replace ${silent.join(',')}\` copies what ${silent.length === 1 ? 'it' : 'they'} held to other servers.`,
  ];
}

function repairedText(result: Repaired): string {
  const { added, healed, failed, left } = result;
  return [
    `${failed.length === 0 ? 'OK' : 'WARN'}: ${added} entries added, ${healed} damaged entries replaced.`,
    ...someOf(failed.map(({ step, message }) => `  WARN ${step}: ${message}`)),
    ...leftText(left),
  ].join('\n');
}

/** One line for each server and reason: it may lack hundreds of segments. */
function leftText(left: RepairPlan['left']): string[] {
  const groups = new Map<string, RepairPlan['left'][number][]>();
  for (const one of left) {
    const name = `${one.server}\n${one.because}`;
    groups.set(name, [...(groups.get(name) ?? []), one]);
  }
  return [...groups.values()].map((group) => {
    const [first] = group;
    const logs = group.map(({ logId }) => logId);
    if (new Set(logs).size > 1)
      return `  WARN ${first?.server} has no whole copies of segments of ${logsText(logs)}: ${first?.because}.`;
    const indices = group.slice(0, 6).map((one) => String(one.index));
    const shown = group.length > indices.length ? `${names(indices)}, …` : names(indices);
    return `  WARN ${first?.server} has no whole copy of segment ${shown} of log ${first?.logId}: ${first?.because}.`;
  });
}

export const repairKind: PlanKind<RepairPlan> = {
  text: repairText,
  exitOf,
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_CONTRADICTION'),
  apply: async (plan, { cluster, journal }) => {
    const result = await applyRepair({ cluster, plan, journal });
    const isWhole = result.failed.length === 0 && result.left.length === 0 && !result.again;
    return {
      results: { result },
      text: repairedText(result),
      next: result.again ? '`vlog-dr repair`: there is more to do.' : nextCommand('verify'),
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};

/** What cannot be made whole now needs attention, also when the rest can. */
function exitOf(plan: RepairPlan): ExitCode {
  return plan.problems.length + plan.left.length > 0 ? EXIT.attention : EXIT.done;
}
