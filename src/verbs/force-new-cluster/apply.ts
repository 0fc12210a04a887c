import type { z } from 'zod';
import { canonicalJson } from '../../core/canonical.ts';
import type { Frozen } from '../../core/codec/common.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, refusal } from '../../core/errors.ts';
import type { ChainEvidence } from '../../core/evidence.ts';
import { describeGeneration } from '../../core/generation.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { fatalText } from '../../core/placement/text.ts';
import type { LogResult } from '../../core/reconstruct/rebuild.ts';
import { inflect, names, plural } from '../../core/text.ts';
import type { MetaStoreAdmin, StartedMember } from '../../engines/metastore/admin.ts';
import { listPlaced } from '../../engines/metastore/newCluster/plan.ts';
import type { PlannedMember } from '../../engines/metastore/newCluster/schema.ts';
import {
  copyStep,
  membersThatServe,
  type NewClusterRun,
  type NewEtcdResult,
  newEtcdSteps,
  VERIFY_MEMBERS,
} from '../../engines/metastore/newCluster/steps.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import type { ExtraEvidence } from '../../engines/native/observe.ts';
import { proveRegisters } from '../../engines/native/rebuild.ts';
import type { NativePlanKind } from '../../engines/planTarget.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import { type Applied, refuseByDecision } from '../../plans/flow.ts';
import type { Draft } from '../../plans/plan.ts';
import { recapRebuild } from '../../plans/recap.ts';
import { type Procedure, planner, runProcedure, StepResult, stepResult } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import {
  applyRebuild,
  exitOfRebuild,
  planRebuild,
  rebuildLines,
  rebuildSteps,
  refuseUnlessApplicable,
  resultLines,
} from '../rebuild-metastore/index.ts';
import { draftForceNewCluster, type ForceNewClusterInput, identifyRegisters } from './plan.ts';
import { type ForceNewClusterPlan, healthSchema, logResultsSchema, survivorChainsSchema } from './schema.ts';

/**
 * A killed run can be resumed. A new run finds the earlier run's work either as evidence or as a serving
 * cluster.
 */
function forceNewClusterSteps(
  plan: Draft<ForceNewClusterPlan>,
): Procedure<ForceNewClusterApply, ForcedCluster> {
  const [chains, members] = [new StepResult<ChainEvidence[]>(survivorChainsSchema), stepResult(healthSchema)];
  const hasRebuild = plan.rebuild.logs.some(({ decision }) => decision !== 'nothing to do');
  const filling = {
    steps: hasRebuild ? rebuildSteps(plan.rebuild).steps : [],
    schema: logResultsSchema.readonly(),
    run: async ({ cluster, journal, extra }: ForceNewClusterApply, into: MetaStore) => {
      if (!hasRebuild) return [];
      await proveRegisters(plan.rebuild, into);
      const caches = [...(extra.caches ?? []), ...(chains.optional ?? [])];
      return await applyRebuild({ cluster, into, plan: plan.rebuild, extra: { ...extra, caches }, journal });
    },
  };
  const copy = copyStep(plan, copySurvivors);
  const etcd = newEtcdSteps(plan, filling);
  let logs: readonly LogResult[] | undefined;
  const fillFiles = async (input: ForceNewClusterApply): Promise<void> => {
    logs = await filling.run(input, input.cluster.metaStore);
  };
  return {
    steps: [
      copy && chains.from(copy),
      ...(plan.engine === 'file'
        ? [{ inner: filling.steps, run: fillFiles }]
        : [
            ...etcd.steps,
            members.from<ForceNewClusterApply>({
              ...VERIFY_MEMBERS,
              run: (input) => verifyMembers(input, etcd.result(input)),
            }),
          ]),
    ],
    result: (input) => {
      const { filled, moved } = logs === undefined ? etcd.result(input) : { filled: logs, moved: [] };
      const now = input.cluster.clock.now();
      const startedAt = Math.min(now, ...input.journal.report().map((step) => step.startedAt));
      return { logs: filled, members: members.optional ?? [], moved, durationMs: now - startedAt };
    },
  };
}

/** Copies the survivors, and checks that they still hold the chains on which the plan was based. */
async function copySurvivors({ admin, plan, journal }: ForceNewClusterApply): Promise<ChainEvidence[]> {
  const chains: ChainEvidence[] = [];
  for (const { origin, name, registers, engine } of plan.survivors) {
    // This survivor was unreadable at planning time, so the plan does not depend on it.
    if (engine === undefined) continue;
    const found = await admin.read({ origin, name }, { runId: journal.runId });
    if (canonicalJson(identifyRegisters(found.chains)) !== canonicalJson(registers))
      throw refusal('E_PLAN_OUT_OF_DATE', {
        message:
          `The chains in ${name} have changed since the plan was made, ` +
          'so something is still writing to it.',
        context: { survivor: name },
      });
    chains.push(...found.chains.map((chain) => ({ source: 'metastore' as const, name, chain })));
  }
  return chains;
}

/**
 * Checks that every member is serving and belongs to the new cluster, and that every register holds the
 * installed chain or a later one.
 */
async function verifyMembers(
  { admin, cluster, plan }: ForceNewClusterApply,
  expected: NewEtcdResult<readonly LogResult[]>,
): Promise<ForcedCluster['members']> {
  const { members, strangers } = await membersThatServe(admin, expected);
  const registers = admin.registers(expected.serving);
  try {
    for (const log of expected.filled) {
      if ('failed' in log) continue;
      const { logId, version } = log;
      const chain = await registers.get(logId);
      if (
        chain === undefined ||
        chain.version < version ||
        chain.generation.number < plan.rebuild.generation.number
      )
        throw new DrError('E_REGISTER_TAKEN', {
          message:
            `The register of log ${logId} holds ` +
            `${chain === undefined ? 'nothing' : `version ${chain.version}`} instead of version ` +
            `${version}. The cluster that this run saved holds the correct version.`,
        });
      await registers.proveWritable(logId);
    }
  } finally {
    await registers.close();
  }
  for (const stranger of strangers) cluster.reporter.warn(stranger);
  return members.map(({ name, clientUrl, state }) => ({ name, clientUrl, state }));
}

interface ForceNewClusterApply extends NewClusterRun<MetaStore> {
  readonly cluster: Cluster;
  readonly admin: MetaStoreAdmin;
  readonly plan: ForceNewClusterPlan;
  readonly extra: ExtraEvidence;
}

export const forceNewClusterKind: NativePlanKind<ForceNewClusterPlan> = {
  recap: ({ rebuild }) => recapRebuild(rebuild.logs),
  steps: forceNewClusterSteps,
  text: forceNewClusterText,
  exitCode: chooseExit,
  refuseUnlessApplicable: (plan) => {
    refuseUnlessApplicable(plan.rebuild);
    refuseByDecision(plan);
  },
  apply: async (plan, { cluster, journal, extra, metaStoreAdmin }): Promise<Applied> => {
    const admin = await metaStoreAdmin();
    const input = { cluster, journal, extra, admin, plan, made: plan, reporter: cluster.reporter };
    const forced = await runProcedure(forceNewClusterSteps(plan), input);
    const { logs: results, members: health, moved, durationMs } = forced;
    const isWhole = results.every((log) => log.verdict === 'proven' && log.writable);
    return {
      results: { results, health, moved, durationMs },
      text: forcedText(plan, forced),
      next: '`vlog-dr verify`, and `vlog-dr fence` when unreachable LogServers return.',
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};

/**
 * A returned old member or an unproven log gives `attention` rather than a refusal, because only a plan was
 * requested.
 */
function chooseExit(plan: ForceNewClusterPlan): ExitCode {
  const isClear = plan.problems.length === 0 && exitOfRebuild(plan.rebuild) === EXIT.done;
  return isClear ? EXIT.done : EXIT.attention;
}

/** Formats a `force-new-cluster` plan for the operator to review. */
function forceNewClusterText(plan: ForceNewClusterPlan): string {
  return [
    titleOf(plan, titleText(plan)),
    ...plan.members.map(memberText),
    ...plan.survivors.flatMap(survivorText),
    ...choiceText(plan),
    ...placementText(plan),
    ...plan.stale.map(
      ({ logId, knew, segmentsUnknown }) =>
        `Stale: for log ${logId}, ${knew === null ? 'it has no chain' : `it holds version ${knew}`}; ` +
        `${plural(segmentsUnknown, 'segment')} that it lacks ` +
        `${inflect(segmentsUnknown, 'comes', 'come')} from other evidence.`,
    ),
    ...reconcileText(plan),
    ...endingText(plan),
  ].join('\n');
}

function titleText(plan: ForceNewClusterPlan): string {
  const { start, engine, rebuild, serving } = plan;
  const generation = describeGeneration(rebuild.generation);
  const count = listPlaced(plan).length;
  if (engine === 'file') return `restore the registers as generation ${generation}`;
  if (start === 'running') return `serving members: ${serving.length}; wanted: ${count}`;
  return (
    `create a new ${metaStoreTraits(engine).fullNoun} of ${plural(count, 'member')}, ` +
    `as generation ${generation}`
  );
}

function memberText({ name, clientUrl, state, old, detail, ended }: PlannedMember): string {
  const message = ended ? ' (its process has exited)' : detail === undefined ? '' : ` (${detail})`;
  return `Member ${name} at ${clientUrl}: ${old ? 'OLD, belongs to another cluster' : state}${message}`;
}

function survivorText(survivor: ForceNewClusterPlan['survivors'][number]): string[] {
  const { origin, name, engine, revision, registers, chosen, problems } = survivor;
  const logs = registers.map(
    ({ logId, identity }) =>
      `log ${logId} version ${identity.version} (generation ${describeGeneration(identity.generation)})`,
  );
  const at = revision === undefined ? '' : `, revision ${revision}`;
  const held = engine === undefined ? 'not usable' : `${engine}${at}; ${names(logs)}`;
  return [
    `Survivor ${name} (${origin}), possibly stale: ${held}${chosen ? '  <- CHOSEN' : ''}`,
    ...problems.map((problem) => `  ${problem}`),
  ];
}

function choiceText({ engine, start, survivors, token }: ForceNewClusterPlan): string[] {
  if (start === 'running') return [];
  const { isolation: why, noun } = metaStoreTraits(engine);
  if (start === 'empty')
    return [`No survivor can be restored, so an empty ${noun} is filled from the loglets (${token}).`];
  const rivals = survivors.filter((one) => one.engine === engine && !one.chosen).length;
  const best =
    rivals === 0
      ? 'The chosen survivor is the only usable one'
      : 'The chosen survivor has the newest chains, with ties decided by the highest revision';
  return [`${best}; it is ${why}.`];
}

function placementText({ placement }: ForceNewClusterPlan): string[] {
  if (placement === undefined || placement.members.length === 0) return [];
  const names = placement.members.map(({ name, location }) =>
    location === null ? name : `${name} in ${location}`,
  );
  return [
    `Its members: ${names.join(', ')}. ` +
      `It loses its majority with the loss of: ${fatalText(placement.fatal)}.`,
  ];
}

function reconcileText({ rebuild, start }: ForceNewClusterPlan): string[] {
  if (start === 'running' && rebuild.logs.every((log) => log.decision === 'nothing to do'))
    return ['Its registers are correct.'];
  return [
    'Its registers, compared with the loglets:',
    ...rebuildLines({ ...rebuild, actions: [], assumptions: [] }),
  ];
}

interface ForcedCluster {
  readonly logs: readonly LogResult[];
  readonly members: Frozen<z.infer<typeof healthSchema>>;
  /** Data directories that were moved aside: nothing is deleted. */
  readonly moved: readonly StartedMember[];
  readonly durationMs: number;
}

/** Formats the result of the run. */
function forcedText(plan: ForceNewClusterPlan, result: ForcedCluster): string {
  const moved = result.moved.filter(({ movedTo }) => movedTo !== undefined);
  const { product } = metaStoreTraits(plan.engine);
  const seconds = (result.durationMs / 1000).toFixed(1);
  return [
    `${plan.cluster.name} has a MetaStore again, after ${seconds} s` +
      `${result.logs.length === 0 ? '' : `, as generation ${describeGeneration(plan.rebuild.generation)}`}.`,
    ...result.members.map(({ name, clientUrl, state }) => `Member ${name} at ${clientUrl}: ${state}`),
    ...resultLines(plan.rebuild, result.logs),
    ...moved.map(
      ({ name, movedTo }) =>
        `The old data of ${name} is kept in ${movedTo}; never start ${product} on it again.`,
    ),
  ].join('\n');
}

export const planForceNewCluster = planner(
  (input: ForceNewClusterInput) => draftForceNewCluster(input, planRebuild),
  forceNewClusterSteps,
);
