import { z } from 'zod';
import { type Frozen, logIdSchema, logletIdSchema, serverIdSchema } from '../../../core/codec/common.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { NodesetMember } from '../../../core/durability.ts';
import { isAccessCode } from '../../../core/findings/finding.ts';
import { damagedDescriptors } from '../../../core/findings/native/checks/servers.ts';
import {
  type ClusterObservation,
  type ClusterState,
  deriveState,
  type LogState,
} from '../../../core/findings/native/clusterState.ts';
import { findTooFewMembers } from '../../../core/findings/native/configuredCopies.ts';
import { barred, isUsable, runChecks } from '../../../core/findings/native/findings.ts';
import { becomesWhole, planRedundancy, type Redundancy } from '../../../core/findings/native/redundancy.ts';
import type { ClusterId, LogId, ServerId } from '../../../core/ids.ts';
import { type Chain, findSegment } from '../../../core/native/chain.ts';
import { isDiscardedAttempt } from '../../../core/native/discardedAttempts.ts';
import { liveMembers } from '../../../core/native/reconstruct/candidates.ts';
import type { LogletInfo } from '../../../core/native/reconstruct/logletInfo.ts';
import type { CopyRepair, NewCopy, SegmentRepair } from '../../../core/native/repair.ts';
import { damagedDescriptorSchema, logRepairSchema, repairStepSchema } from '../../../core/native/repair.ts';
import { copiesOf } from '../../../core/native/stripes.ts';
import { type Draft, planHead, plannedResult } from '../../../plans/plan.ts';

/** `repair`: restores all copies of the segments. */
export const repairPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('repair'),
  /** Servers whose copies are recreated elsewhere, even though they may return. */
  replace: z.array(serverIdSchema),
  /** The maximum copy rate, in MiB per second. */
  bandwidthMiB: z.number().positive().exactOptional(),
  /**
   * Descriptors are repaired first, in a plan of their own, because less may have to be copied afterwards.
   */
  descriptors: z.array(damagedDescriptorSchema),
  /** The logs of which a server still holds a copy that a restore gave up. */
  discarded: z.array(logIdSchema).exactOptional(),
  logs: z.array(logRepairSchema),
  /** The last loglets that have too few servers. They are ended first, because only then can they get more copies. */
  toEnd: z.array(z.strictObject({ logId: logIdSchema, logletId: logletIdSchema })).exactOptional(),
  /** The copies that remain incomplete, with the reasons. */
  left: z.array(
    z.strictObject({
      logId: logIdSchema,
      index: z.number().int().min(0),
      logletId: logletIdSchema,
      server: serverIdSchema,
      because: z.enum([
        'it does not answer',
        'its disk was replaced',
        'it was retired',
        'it does not hold the loglet',
        'no server that answers has what it lacks',
      ]),
    }),
  ),
});

export type RepairPlan = Frozen<z.infer<typeof repairPlanSchema>>;

const outcomeSchema = z.object({
  ...repairStepSchema.shape,
  /** The steps that failed, with the reasons. All other steps succeeded. */
  failed: z.array(z.object({ step: z.string(), message: z.string() })),
  /** The copies that were still incomplete when the cluster was observed after the repair. */
  left: repairPlanSchema.shape.left,
  /** Whether another repair would find work that this one did not do. */
  again: z.boolean(),
});

export type RepairResult = Frozen<z.infer<typeof outcomeSchema>>;

export const repairResultSchema = plannedResult(repairPlanSchema.shape, { result: outcomeSchema });

interface RepairInput {
  readonly cluster: { readonly id: ClusterId; readonly name: string };
  readonly observed: ClusterObservation;
  /** Servers whose copies are recreated elsewhere, even though they may return. */
  readonly replace?: readonly ServerId[];
  readonly bandwidthMiB?: number | undefined;
}

/**
 * Plans how to restore all copies of the ended segments (protocol §3: `repair` writes to sealed copies, and
 * never counts toward an acknowledgement). It copies only below ends that are final, because entries above an
 * end that may still move must not be replicated. Pure.
 */
export function draftRepair(input: RepairInput): Draft<RepairPlan> {
  const { cluster, observed, replace = [], bandwidthMiB } = input;
  const state = deriveState(observed);
  const findings = runChecks(state);
  const unknown = replace.filter((id) => !state.servers.has(id));
  const problems = [
    ...barred(state, findings),
    ...unknown.map((id) => `There is no server ${id}: neither the configuration nor any loglet names it.`),
  ];
  // A server that could not be examined may lack copies, but that does not prevent the other repairs.
  const unexamined = findings.filter(({ code }) => isAccessCode(code)).map(({ message }) => message);
  const usable = state.logs.filter((log) => isUsable(log, findings));
  const planned = usable.map((log) => ({ log, segments: planRedundancy(state, log, new Set(replace)) }));
  const descriptors = damagedDescriptors(state).map(({ sources, server, record }) => ({
    server: server.serverId,
    logletId: record.logletId,
    generation: server.generation,
    sources,
  }));
  const repairable = unknown.length + descriptors.length > 0 ? [] : planned;
  const logs = repairable.flatMap(({ log, segments }) => planLog(log, segments));
  const toEnd = repairable.flatMap(({ log }) =>
    log.last && findTooFewMembers(state, log, new Set(replace))
      ? { logId: log.logId, logletId: log.last.info.logletId }
      : [],
  );
  const discarded = findDiscarded(
    state,
    repairable.map(({ log }) => log),
  );
  const hasWork = logs.length + descriptors.length + toEnd.length + discarded.length > 0;
  return {
    schemaVersion: 1,
    kind: 'repair',
    cluster,
    decision: hasWork ? 'apply' : problems.length > 0 ? 'refuse' : 'nothing to do',
    problems: [...problems, ...unexamined],
    needs: [],
    given: [],
    assumptions: [],
    replace,
    ...(bandwidthMiB !== undefined && { bandwidthMiB }),
    descriptors,
    ...(discarded.length > 0 && { discarded }),
    logs,
    ...(toEnd.length > 0 && { toEnd }),
    left: planned.flatMap(({ log, segments }) =>
      segments.flatMap((one) => explainShortfall(log, one, state)),
    ),
  };
}

function findDiscarded({ servers }: ClusterState, logs: readonly LogState[]): LogId[] {
  const registers = new Map(logs.map(({ logId, register }) => [logId, register]));
  const found = [...servers.values()].flatMap(({ state, server: { answer } }) =>
    state === 'ok' && answer.kind === 'answered'
      ? answer.loglets.filter((copy) => isDiscardedAttempt(copy, registers.get(copy.descriptor.logId)))
      : [],
  );
  return [...new Set(found.map(({ descriptor }) => descriptor.logId))].sort();
}

function planLog({ logId, register }: LogState, all: readonly Redundancy[]): RepairPlan['logs'] {
  if (register === undefined) return [];
  const segments = all.flatMap((one) => planSegment(one, register));
  if (segments.length === 0) return [];
  return [{ logId, version: register.version, generation: register.generation, segments }];
}

function planSegment(segment: Redundancy, register: Chain): SegmentRepair[] {
  const { info, end, live, completions, record, restored } = segment;
  const { index, logletId } = info;
  const inRegister = findSegment(register, logletId);
  // A copy that knows of committed entries beyond the end refuses the close record, unless an operator
  // accepted their loss.
  const unaware = live
    .filter(({ state }) => state.close === undefined && (record?.lossAccepted || state.knownCommitted <= end))
    .map((copy) => copy.serverId);
  const close = unaware.length > 0 && record !== undefined ? { servers: unaware, record } : undefined;
  const copies = completions.map(
    ({ copy, missing, damaged }): CopyRepair => ({
      server: copy.serverId,
      ...(missing && { missing }),
      damaged,
      sources: copiesOf(live, copy.state.stripe)
        .filter((one) => one !== copy)
        .map((one) => one.serverId),
      ...(copy.state.stripe && { stripe: copy.state.stripe.index }),
    }),
  );
  const newCopies = listNewCopies(segment);
  const listed = inRegister?.copies ?? [];
  const isListed = sameStores(listed, segment.laterCopies);
  if (copies.length + newCopies.length === 0 && close === undefined && isListed && restored === undefined)
    return [];
  const later = !isListed && { laterCopies: segment.laterCopies };
  const archive = info.archived && {
    spans: info.archived.spans,
    ...omitUndefined({ restoredKind: restored }),
  };
  return [{ index, logletId, end, copies, newCopies, ...omitUndefined({ close, archive }), ...later }];
}

function listNewCopies({ newCopies, live, from, lost, record: close }: Redundancy): NewCopy[] {
  if (close === undefined) return [];
  return newCopies.map((to) => {
    const sources = live
      .filter(({ state }) => state.stripe?.index === to.stripe)
      .map((copy) => copy.serverId);
    const skipped = lost.get(to.stripe) ?? [];
    return { to, from, close, ...(skipped.length > 0 && { lost: skipped }), sources };
  });
}

function sameStores(a: readonly NodesetMember[], b: readonly NodesetMember[]): boolean {
  const names = (members: readonly NodesetMember[]) => members.map(({ storeId }) => storeId).sort();
  return names(a).join() === names(b).join();
}

/**
 * Explains why a segment will still lack copies after the repair. Returns nothing if later copies make up for
 * the missing members.
 */
function explainShortfall({ logId }: LogState, segment: Redundancy, state: ClusterState): RepairPlan['left'] {
  const { info, end, live, short } = segment;
  if (info.start >= end || short === 0) return [];
  const { index, logletId } = info;
  const beyondHelp = live
    .filter((copy) => !becomesWhole(copy, segment))
    .map(
      ({ serverId }): IncompleteCopy => ({
        server: serverId,
        because: 'no server that answers has what it lacks',
      }),
    );
  return [...absentMembers(info, state), ...beyondHelp].map((one) => ({ logId, index, logletId, ...one }));
}

type IncompleteCopy = Pick<RepairPlan['left'][number], 'server' | 'because'>;

function absentMembers(info: LogletInfo, { servers }: ClusterState): IncompleteCopy[] {
  const live = new Set(liveMembers(info).map((copy) => copy.serverId));
  return info.nodeset
    .filter(({ serverId }) => !live.has(serverId))
    .map(({ serverId, storeId }) => {
      const seen = servers.get(serverId);
      const because = (): IncompleteCopy['because'] => {
        if (seen === undefined || seen.state === 'unreachable') return 'it does not answer';
        if (seen.state === 'retired') return 'it was retired';
        const { answer } = seen.server;
        const isSame = answer.kind === 'answered' && answer.status.storeId === storeId;
        return isSame ? 'it does not hold the loglet' : 'its disk was replaced';
      };
      return { server: serverId, because: because() };
    });
}
