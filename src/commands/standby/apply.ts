import { z } from 'zod';
import { positionSchema } from '../../core/codec/common.ts';
import { inlineCommand } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { hasConsent } from '../../core/consent.ts';
import { causeOf, DrError } from '../../core/errors.ts';
import { pausedSubscriptionSchema } from '../../core/restate/application/subscriptions.ts';
import { lossSchema } from '../../core/restate/standby/standby.ts';
import {
  findAbandonObstacle,
  findPromotionObstacles,
  isMoveUnfinished,
  TO_KEEP_PRODUCTION,
} from '../../core/restate/standby/standbyHealth.ts';
import { listOf } from '../../core/text.ts';
import { backUpRestored } from '../../engines/restate/backup/registerSets.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { findTail } from '../../engines/restate/observe/tails.ts';
import { takeSnapshots } from '../../engines/restate/restore/snapshots.ts';
import { resumeRewound } from '../../engines/restate/restore/subscriptions.ts';
import type { Standby } from '../../engines/restate/standby/context.ts';
import { observeStandby } from '../../engines/restate/standby/observe.ts';
import {
  checkProduction,
  checkStillStopped,
  findSignsOfLife,
  type ProductionCheck,
} from '../../engines/restate/standby/production.ts';
import {
  activateServices,
  electLeaders,
  finishAtArchive,
  finishAtEnds,
  recordPromotion,
  sealAtCut,
} from '../../engines/restate/standby/promotion.ts';
import { enterPhase, requireState } from '../../engines/restate/standby/state.ts';
import {
  markReplaced,
  type PauseGuard,
  stopElections,
  stopProduction,
} from '../../engines/restate/standby/stopProduction.ts';
import type { Draft } from '../../plans/plan.ts';
import type { Procedure } from '../../plans/steps.ts';
import { adoptFingerprint } from '../../runs/directory.ts';
import type { Journal } from '../../runs/journal.ts';
import { stepResult } from '../../runs/step.ts';
import { describeSign, findSwitchoverObstacles } from './draft.ts';
import { type Promoted, type PromotePlan, promotedSchema } from './schema.ts';

interface Promoting extends Standby, PauseGuard {
  /** The command does not exit before this work has ended, even on an interrupt. */
  readonly shield: <T>(work: Promise<T>) => Promise<T>;
  readonly plan: PromotePlan;
  readonly journal: Journal;
  readonly connectTo: (file: string) => Promise<RestateConnection>;
}

const CHECK_HOLDS_MS = 15_000;
const PLAN_IS_FRESH_MS = 120_000;

const endsSchema = z.object({
  at: z.number(),
  logs: z.array(z.object({ logId: z.number(), end: positionSchema })),
});

/**
 * The logs are sealed at the final cut before anything can append to them. The deployments come before the
 * elections, so that no leader fails an invocation for lack of its deployment. No step before `verify` copies
 * state.
 */
export function promoteSteps(plan: Draft<PromotePlan>): Procedure<Promoting, Promoted> {
  const [loss, ends, tails] = [
    stepResult(lossSchema),
    stepResult(endsSchema),
    stepResult(promotedSchema.shape.partitions),
  ];
  const [isRecorded, configUpdated] = [stepResult(z.boolean()), stepResult(z.boolean())];
  const subscriptions = stepResult(z.array(pausedSubscriptionSchema));
  const { production, fingerprint } = plan;
  const readsArchive = plan.loss?.archivedUntil !== undefined;
  let checkedAt = -Infinity;
  /** Catching up can take long, and a run may be resumed much later. Production may have returned by then. */
  const check = async (input: Promoting): Promise<void> => {
    if (input.clock.now() - checkedAt < CHECK_HOLDS_MS) return;
    await assertPlanHolds(input, ends.optional !== undefined);
    checkedAt = input.clock.now();
  };
  const checked =
    <T>(run: (input: Promoting) => Promise<T>) =>
    async (input: Promoting): Promise<T> => {
      await check(input);
      return await run(input);
    };
  const starting = 'Write the deployments and start the partitions, which call them.';
  const backingUp = 'Link the new cluster to the earlier backups, stop the old follower, and back up.';
  return {
    steps: [
      {
        name: 'look again',
        describe:
          'Continue only if the standby is still ' +
          (plan.archiveMarks ? 'ready, and production shows no sign of life.' : 'ready.'),
        isReadOnly: true,
        run: check,
      },
      production !== undefined &&
        ends.from({
          name: 'stop production',
          describe:
            'Pause production. When the standby has applied all its records, seal its logs PERMANENTLY. If ' +
            'it cannot, resume production.',
          run: checked(async (input) => {
            const connection = await input.connectTo(production);
            return await input.shield(stopProduction(input, connection, input));
          }),
        }),
      production !== undefined
        ? {
            name: 'adopt the ends',
            describe: 'Stop following, and take the ends of production’s logs as the final cut.',
            run: checked((input) => finishAtEnds(input, ends.value)),
          }
        : loss.from({
            name: 'catch up',
            describe: readsArchive
              ? 'Stop following, and apply the rest of the archive up to its last proven cut.'
              : 'Stop following.',
            run: checked((input) => finishAtArchive(input, plan, readsArchive)),
          }),
      {
        name: 'seal',
        describe: 'Store any remaining records, and seal the logs of the standby at that cut.',
        run: checked(sealAtCut),
      },
      isRecorded.from({
        name: 'record the promotion',
        summary: backingUp,
        describe:
          'Link the new cluster to the earlier backups, which also stops the old follower. The run ' +
          'continues if the repository cannot be written.',
        run: checked((input) => recordPromotion(input, plan)),
      }),
      {
        name: 'write deployments',
        summary: starting,
        describe: 'Write the deployments, the subscriptions and the rules.',
        run: checked((input) => activateServices(input, plan)),
      },
      {
        name: 'elect leaders',
        summary: starting,
        describe: 'Let the partitions elect leaders, which call the deployments.',
        run: checked(electLeaders),
      },
      tails.from({
        name: 'verify',
        summary: false,
        describe:
          'Call every partition as a client does, until it answers. Clients can then use the cluster.',
        run: (input: Promoting) => Promise.all(plan.logs.map((log) => findTail(input, log))),
      }),
      plan.subscriptions !== undefined &&
        subscriptions.from({
          name: 'resume subscriptions',
          describe: 'Ask Kafka, and resume only the subscriptions whose consumer groups are rewound.',
          isNeeded: () => tails.value.every(({ writable }) => writable),
          run: (input: Promoting) => resumeRewound(input),
        }),
      production !== undefined && {
        name: 'stop the old elections',
        describe:
          'Freeze the elections of the old cluster, whose partitions would keep trying to get a leader.',
        run: async (input) => {
          const connection = await input.connectTo(production);
          await stopElections(
            connection,
            ends.value.logs.map(({ logId }) => logId),
          );
          await markReplaced(connection, {
            fingerprint: plan.source,
            successor: fingerprint,
            promotedAt: ends.value.at,
          });
        },
        onError: (error, { reporter }) =>
          reporter.warn(`The old elections were not frozen: ${causeOf(error)} Stop the old nodes.`),
      },
      {
        name: 'back up',
        summary: backingUp,
        describe: 'Back up the registers of the new cluster.',
        isNeeded: () => isRecorded.value,
        run: (input) => backUpRestored(input, BigInt(fingerprint)),
      },
      plan.takesSnapshots && {
        name: 'take snapshots',
        summary: 'Take a snapshot of every partition.',
        describe:
          'Take a snapshot of every partition, because the new leaders may trim as far as production did.',
        run: (input) => takeSnapshots(input, plan.logs),
        onError: (error, { reporter }) =>
          reporter.warn(
            `No new snapshots were taken: ${causeOf(error)} Run \`restatectl snapshots create\`.`,
          ),
      },
      configUpdated.from({
        name: 'update configuration',
        describe:
          'Mark the standby as promoted, and write its fingerprint into the configuration file of vlog-dr.',
        run: async (input: Promoting) => {
          // A promoted standby cannot be promoted again, so the configuration must not be left for later.
          const isUpdated = await adoptFingerprint(input.config, { from: plan.cluster.id, to: fingerprint });
          await enterPhase(input, 'promoted');
          return isUpdated;
        },
      }),
    ],
    result: () => ({
      ...omitUndefined({ loss: loss.optional, pausedSubscriptions: subscriptions.optional }),
      configUpdated: configUpdated.value,
      isRecorded: isRecorded.value,
      partitions: tails.value,
    }),
  };
}

async function assertPlanHolds(input: Promoting, isProductionStopped: boolean): Promise<void> {
  const { plan, cluster } = input;
  const state = await requireState(cluster);
  // An unreachable repository is not waited for again.
  const { backups: _, ...withoutRepository } = input;
  const isResumed = input.journal.report().some(({ skipped }) => skipped);
  const isFresh = !isResumed && input.clock.now() - plan.plannedAt * 1_000 < PLAN_IS_FRESH_MS;
  const [observation, life] = await Promise.all([
    observeStandby(plan.isRepositoryReadable ? input : withoutRepository, state),
    plan.archiveMarks && findSignsOfLife(input, plan, isFresh),
  ]);
  const { outdated, replacedBy = plan.replaces } = observation.archive;
  const isAccepted = hasConsent(plan.given, 'accept-loss') && replacedBy === plan.replaces;
  const recheck = async (production: RestateConnection): Promise<ProductionCheck> =>
    isProductionStopped
      ? { isSealed: true, problems: await checkStillStopped(production) }
      : await checkProduction(input, production, state);
  const problems = listOf(
    state.fingerprint !== plan.fingerprint && 'The standby was seeded again after the plan was made.',
    ...(life?.signs.map((sign) => describeSign(sign, state)) ?? []),
    ...(plan.production === undefined
      ? [
          !isAccepted && outdated,
          !isAccepted && (observation.fit.outgrown ?? observation.fit.older),
          ...findPromotionObstacles(observation),
        ]
      : findSwitchoverObstacles(observation, await recheck(await input.connectTo(plan.production)))),
  );
  if (problems.length === 0) return;
  const flags = plan.production === undefined ? [] : ['--production', plan.production];
  const canKeepProduction =
    Boolean(life?.signs.length) &&
    isMoveUnfinished(observation) &&
    findAbandonObstacle(observation) === undefined;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: problems.join(' '),
    hint: canKeepProduction
      ? TO_KEEP_PRODUCTION
      : `Plan again with ${inlineCommand(plan.command, ...flags)}.`,
  });
}
