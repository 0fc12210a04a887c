import { canonicalJson } from '../../core/canonical.ts';
import { DrError, refusal } from '../../core/errors.ts';
import type { ChainEvidence } from '../../core/evidence.ts';
import type { LogResult } from '../../core/native/reconstruct/rebuild.ts';
import type { MetaStoreAdmin } from '../../engines/metastore/admin.ts';
import {
  copyStep,
  membersThatServe,
  type NewClusterRun,
  type NewEtcdResult,
  newEtcdSteps,
  VERIFY_MEMBERS,
} from '../../engines/metastore/newCluster/steps.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { eachLog } from '../../engines/native/manyLogs.ts';
import type { ExtraEvidence } from '../../engines/native/observe/observe.ts';
import { assertNotServing } from '../../engines/native/observe/usableMetaStore.ts';
import { proveRegisters } from '../../engines/native/registers/rebuild.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import type { Draft } from '../../plans/plan.ts';
import type { Procedure } from '../../plans/steps.ts';
import { StepResult, stepResult } from '../../runs/step.ts';
import { startEarly } from '../../system/retry.ts';
import { applyRebuild, rebuildSteps } from '../rebuild-metastore/index.ts';
import { identifyRegisters } from './draft.ts';
import { type ForceNewClusterPlan, healthSchema, logResultsSchema, survivorChainsSchema } from './schema.ts';
import type { ForcedCluster } from './text.ts';

/** An older answer is not used, because the old members may have regained their majority since. */
const OLD_STORE_VALID_MS = 5_000;

/**
 * A killed run can be resumed. A new run finds the earlier run's work either as evidence or as a serving
 * cluster.
 */
export function forceNewClusterSteps(
  plan: Draft<ForceNewClusterPlan>,
): Procedure<ForceNewClusterApply, ForcedCluster> {
  const [chains, members] = [new StepResult<ChainEvidence[]>(survivorChainsSchema), stepResult(healthSchema)];
  const hasRebuild = plan.rebuild.logs.some(({ decision }) => decision !== 'nothing to do');
  // A survivor without its majority takes a whole request timeout to fail, so it is asked while it is copied.
  let askOldStore: (() => Promise<void>) | undefined;
  const copyAndAsk = (input: ForceNewClusterApply): Promise<ChainEvidence[]> => {
    const { clock, metaStore } = input.cluster;
    if (plan.start === 'survivor' && plan.engine !== 'file' && plan.rebuild.consent.oldMetaStoreDestroyed)
      askOldStore = startEarly(clock, OLD_STORE_VALID_MS, () => assertNotServing(metaStore));
    return copySurvivors(input);
  };
  const filling = {
    steps: hasRebuild ? rebuildSteps(plan.rebuild).steps : [],
    schema: logResultsSchema.readonly(),
    run: async ({ cluster, journal, extra }: ForceNewClusterApply, into: MetaStore) => {
      if (!hasRebuild) return [];
      await proveRegisters(plan.rebuild, into);
      const caches = [...(extra.caches ?? []), ...(chains.optional ?? [])];
      // The members that are kept answer at configured addresses, but are not an old MetaStore.
      const assertReplacedGone = plan.start === 'running' ? async () => {} : askOldStore;
      return await applyRebuild({
        cluster,
        into,
        ...(assertReplacedGone && { assertReplacedGone }),
        plan: plan.rebuild,
        extra: { ...extra, caches },
        journal,
      });
    },
  };
  const copy = copyStep(plan, copyAndAsk);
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
    await eachLog(expected.filled, async (log) => {
      if ('failed' in log) return;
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
    });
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
