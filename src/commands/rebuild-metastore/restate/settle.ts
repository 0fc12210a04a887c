import { omitUndefined, sumBy } from '../../../core/compare.ts';
import {
  type ApplicationResult,
  applicationResultSchema,
  featuresStepSchema,
} from '../../../core/restate/application/application.ts';
import type { RecoveredRegister } from '../../../core/restate/application/recoveredServices.ts';
import type { PausedSubscription } from '../../../core/restate/application/subscriptions.ts';
import { hasFillers, liveNodes, type RestateLogResult } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { EPOCH_PREFIX, SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { missingStepSchema, restartNode } from '../../../engines/restate/nodes/nodeControl.ts';
import { checkFeatures, correctSequencers } from '../../../engines/restate/observe/corrections.ts';
import {
  checkInvocations,
  checkMessages,
  type Messenger,
  openMessenger,
} from '../../../engines/restate/observe/messages.ts';
import { observeRestate } from '../../../engines/restate/observe/observe.ts';
import { findTails, TAIL_MS } from '../../../engines/restate/observe/tails.ts';
import { awaitJoined, replaceAll } from '../../../engines/restate/registers/fill.ts';
import { freezeElections } from '../../../engines/restate/registers/patch.ts';
import type { Draft } from '../../../plans/plan.ts';
import { ifNeeded, type Procedure } from '../../../plans/steps.ts';
import { type Step, type StepResult, type Steps, stepResult } from '../../../runs/step.ts';
import { draftRegisters } from './draft.ts';
import {
  type RegistersApplyInput,
  readConsent,
  type SavedInput,
  type SavedRebuild,
  withSaved,
} from './replan.ts';
import {
  checksInvocations,
  messagesStepSchema,
  type RegistersPlan,
  sequencersStepSchema,
  tailsStepSchema,
} from './schema.ts';
import { servicesSteps } from './services.ts';
import { subscriptionSteps } from './subscriptionSteps.ts';

const CORRECTING = 'Correct the leader epochs, and any value that had to be guessed.';

/** The applied plan may differ from the reviewed plan, because the cluster kept running. */
export interface RegistersOutcome extends SavedRebuild, ApplicationResult {
  readonly results: readonly RestateLogResult[];
  /** Nodes that did not join in time. */
  readonly missing: readonly string[];
  readonly services?: readonly RecoveredRegister[];
  /** Present if subscriptions were paused, and could be compared with their topics. */
  readonly pausedSubscriptions?: readonly PausedSubscription[];
}

/** After joining, nodes take five seconds to consider the others alive, and only then elect leaders. */
const ELECTION_MS = 20_000;

/**
 * The steps after the registers are written: wait for the nodes to join, check the guesses, and call every
 * partition.
 *
 *   - Log-servers report the sequencer of a loglet only after they have joined. A wrong guess blocks a log
 *     whose last records must be completed, and a running node keeps the guess until it is restarted.
 *   - If a partition does not answer, its log records a later leader than the evidence showed, so its epoch
 *     is raised above that leader's.
 *   - Features are guessed only if the services are lost too. Those are recovered afterwards, so no call is
 *     accepted before the features are corrected.
 */
export function settleSteps(
  plan: Draft<RegistersPlan>,
  saved: StepResult<SavedRebuild>,
): Procedure<RegistersApplyInput, RegistersOutcome> {
  const [missing, toRestart] = [stepResult(missingStepSchema), stepResult(missingStepSchema)];
  const [corrected, features] = [stepResult(sequencersStepSchema), stepResult(featuresStepSchema)];
  const tails = stepResult(tailsStepSchema);
  const now = (input: RegistersApplyInput): SavedInput => withSaved(input, saved);
  const failed = (): number[] =>
    tails.value.flatMap(({ logId, writable }) => (writable ? [] : [Number(logId)]));
  const verifyAgain = (name: string) =>
    tails.from<RegistersApplyInput>({
      name,
      summary: false,
      describe: 'Call every partition again.',
      run: (input) => findTails(now(input), TAIL_MS),
    });
  // The sequencer has to be guessed only for a segment that was discovered on the log-servers.
  const mayGuess = plan.guessedSequencers !== undefined || plan.logs.some(({ completed }) => completed > 0);
  const wereCorrected = () => typeof corrected.optional === 'number';
  const services = servicesSteps(now, () => tails.value);
  const awaitsDeployments = (): boolean =>
    (services.result() ?? []).some(
      ({ key, isOnlyCopy, isWithheld }) => key === SCHEMA && (isOnlyCopy || isWithheld),
    );
  const application = applicationSteps(plan, now, () => failed().length === 0, awaitsDeployments);
  const deployments = () => services.result()?.find(({ key }) => key === SCHEMA);
  const subscriptions = subscriptionSteps(plan, now, {
    hasPaused: () => deployments()?.pausedSubscriptions !== undefined,
    isReady: () => failed().length === 0 && deployments()?.outcome !== 'unchecked' && !awaitsDeployments(),
  });
  const steps: Steps<RegistersApplyInput> = [
    missing.from({
      name: 'await the nodes',
      summary: false,
      describe: 'Wait until every reachable node has joined with these registers.',
      run: (input) => awaitJoined(now(input)),
    }),
    ...(!mayGuess
      ? []
      : [
          corrected.from<RegistersApplyInput>({
            name: 'sequencers',
            summary: CORRECTING,
            describe:
              'Ask the nodes that joined which sequencer wrote ' +
              `${plan.guessedSequencers?.join(', ') ?? 'the segments that were found'}. ` +
              'Some of those records are on too few nodes, and log-servers accept the missing copies ' +
              'only under the original sequencer. If the guess was wrong, write the chains again.',
            isNeeded: () => saved.value.plan.guessedSequencers !== undefined,
            run: (input) => correctSequencers(now(input), saved.value.plan.guessedSequencers ?? []),
          }),
          ...ifNeeded<RegistersApplyInput>(wereCorrected, [
            ...restartSteps(plan, '', 'to load the corrected chains'),
            missing.from({
              name: 'await the restarted nodes',
              summary: false,
              describe: 'Wait until they have joined again.',
              run: (input) => awaitJoined(now(input), corrected.optional ?? undefined),
            }),
          ]),
        ]),
    tails.from({
      name: 'verify',
      summary: 'Call every partition, and give a log that is stuck a new segment.',
      describe:
        'Find the tail of every log, and call every partition as a client would, ' +
        'to check that it answers. A log that a failed reconfiguration left sealed gets a new segment.',
      // If nodes were given up, the others may have to read entire logs before they can become leaders.
      run: (input) =>
        findTails(
          now(input),
          plan.stated.lost === undefined ? ELECTION_MS : TAIL_MS + fillerMs(saved.value.plan),
        ),
    }),
    toRestart.from({
      name: 'raise epochs',
      summary: CORRECTING,
      describe: 'Raise the leader epoch of each partition that does not answer calls.',
      isNeeded: () => failed().length > 0,
      run: (input) => raiseEpochs(now(input), failed()),
    }),
    ...ifNeeded(
      () => toRestart.optional !== undefined,
      [
        ...restartSteps(plan, ' for its epoch', 'to elect new leaders for those partitions', (name) =>
          toRestart.value.includes(name),
        ),
        verifyAgain('verify again'),
      ],
    ),
    ...(plan.guessedFeatures === undefined
      ? []
      : [
          features.from<RegistersApplyInput>({
            name: 'check the features',
            summary: CORRECTING,
            describe:
              'Compare the features with the invocations that the partitions have stored, ' +
              'and correct them if they differ.',
            isNeeded: () => failed().length === 0 && saved.value.plan.guessedFeatures !== undefined,
            run: (input) => checkFeatures(now(input)),
          }),
          ...ifNeeded(
            () => features.optional === 'corrected',
            [
              ...restartSteps(plan, ' for its features', 'to load the corrected features'),
              verifyAgain('verify with the features'),
            ],
          ),
        ]),
    plan.frozenElections && {
      name: 'freeze elections',
      describe:
        'Freeze the leader election of partition ' +
        `${plan.frozenElections.map(({ partitionId }) => partitionId).join(', ')} again. ` +
        'It is unfrozen until then, so that a leader can be elected.',
      run: (input) => freezeElections(input, saved.value.plan.frozenElections ?? []),
    },
    ...services.steps,
    ...application.steps,
    ...subscriptions.steps,
  ];
  const result = (input: RegistersApplyInput): RegistersOutcome => ({
    ...saved.value,
    results: tails.value,
    missing: missing.value,
    ...(saved.value.plan.guessedFeatures && { features: features.optional ?? 'unchecked' }),
    ...omitUndefined({ services: services.result(), pausedSubscriptions: subscriptions.result() }),
    ...application.result(input),
  });
  return { steps, result };
}

/** One step for each live node. They share a description, so the plan prints them as one line. */
export function restartSteps(
  plan: Pick<RegistersPlan, 'nodes'>,
  suffix: string,
  why: string,
  isNeeded?: (name: string) => boolean,
): Step<RegistersApplyInput>[] {
  const nodes = liveNodes(plan).map(({ name }) => name);
  return nodes.map((name) => ({
    name: `restart ${name}${suffix}`,
    summary: `Restart ${nodes.join(', ')}${nodes.length > 1 ? ', one at a time' : ''}.`,
    describe: `Restart ${nodes.join(', ')}${nodes.length > 1 ? ', one at a time,' : ''} ${why}.`,
    ...(isNeeded && { isNeeded: () => isNeeded(name) }),
    run: ({ processControl }) => restartNode(processControl, name),
  }));
}

/** A partition applies its fillers before it can have a leader. This allows one millisecond per filler. */
function fillerMs({ logs }: RegistersPlan): number {
  return sumBy(logs, ({ fillers }) => Number(fillers?.count ?? 0n));
}

/**
 * Raises the epochs of the unverified partitions. A surviving node reports only the last leaders that it
 * heard of. Nodes that were started can learn of later leaders from the logs after joining, and their
 * partitions then follow those leaders. Returns the nodes that still use a superseded epoch and must be
 * restarted.
 */
async function raiseEpochs(input: SavedInput, unverified: readonly number[]): Promise<string[]> {
  const { extra, clock, plan: written } = input;
  // The lost nodes have been given up by now, so the remaining nodes form an ordinary cluster.
  const { lost: _, ...rest } = extra.stated;
  // Use the current time. If versions were raised again from the time of the plan, they would run ahead of
  // the clock, and the next recovery would choose lower ones.
  const stated = { ...rest, plannedAt: Math.floor(clock.now() / 1_000) };
  const observed = await observeRestate(input, { ...extra, stated });
  const observation = { ...observed, evidence: { ...observed.evidence, unverified } };
  const request = { observation, consent: readConsent(written), stated: written.stated };
  const { plan, values } = draftRegisters({ ...request, command: 'rebuild-metastore' });
  const registers = plan.registers.filter(({ key }) => key.startsWith(EPOCH_PREFIX));
  await replaceAll(input.cluster.registers, { registers }, values);
  return plan.nodes.flatMap(({ name, restart }) => (restart ? [name] : []));
}

/** Checks that the application works once every partition answers calls, and repairs what it can. */
export function applicationSteps(
  plan: Draft<RegistersPlan>,
  current: (context: RegistersApplyInput) => SavedInput,
  isServing: () => boolean,
  awaitsDeployments: () => boolean = () => false,
): { readonly steps: Steps<RegistersApplyInput>; result(context: RegistersApplyInput): ApplicationResult } {
  const messages = stepResult(messagesStepSchema);
  const invocations = stepResult(applicationResultSchema);
  const mayLose = plan.stated.lost !== undefined || hasFillers(plan);
  const repairing = mayLose
    ? 'Repair the calls between partitions, and list those that can never finish.'
    : 'List the invocations that can never finish.';
  let messenger: Promise<Messenger> | undefined;
  const open = (context: RegistersApplyInput) => (messenger ??= openMessenger(current(context)));
  return {
    steps: [
      mayLose &&
        messages.from({
          name: 'check messages',
          summary: repairing,
          describe:
            'Check that every partition accepts a message from each partition that was rolled back. ' +
            'If one does not, advance the sequence numbers further.',
          isNeeded: (context) => isServing() && hasFillers(current(context).plan),
          run: async (context) => checkMessages(await open(context)),
        }),
      (mayLose || checksInvocations(plan)) &&
        invocations.from({
          name: 'check invocations',
          summary: repairing,
          describe: listOf(
            mayLose && 'Send the results of completed calls again to callers that still wait for them.',
            'List the invocations that can never finish.',
          ).join(' '),
          isNeeded: (context) => isServing() && checksInvocations(current(context).plan),
          run: async (context) =>
            checkInvocations(await open(context), { awaitsDeployments: awaitsDeployments() }),
        }),
    ],
    result: (context) => {
      if (checksInvocations(current(context).plan) && !isServing())
        return { invocationsUnchecked: 'not every partition was seen to answer calls' };
      return { ...(messages.optional && { messages: messages.optional }), ...invocations.optional };
    },
  };
}
