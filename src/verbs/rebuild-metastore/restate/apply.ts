import { DrError, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { SequencerLook } from '../../../core/restate/evidence.ts';
import { logletNamed } from '../../../core/restate/loglets.ts';
import { sameSequencers, sequencersToCorrect, withSequencers } from '../../../core/restate/sequencers.ts';
import { CHAINS, type Chains, EPOCH_PREFIX, NODES, serverIdOf } from '../../../core/restate/values.ts';
import { decodeChains } from '../../../engines/restate/format/decode.ts';
import { patchChains } from '../../../engines/restate/format/encode.ts';
import { thoseWhoTell } from '../../../engines/restate/look.ts';
import { missingStepSchema, restartNode } from '../../../engines/restate/nodeControl.ts';
import { observeRestate } from '../../../engines/restate/observe.ts';
import { freezeElections } from '../../../engines/restate/patch.ts';
import { TAIL_MS } from '../../../engines/restate/tails.ts';
import { nodesToFlush, STEPS } from './actions.ts';
import { consentOf, type KeptInput, lookAgainAndKeep, type RegistersApplyInput } from './again.ts';
import { checkApplication } from './application.ts';
import { awaitJoined, findTails, replaceAll } from './fill.ts';
import { inspectAndPlanAgain } from './inspect.ts';
import { checkFeatures, disableLostNodes } from './patch.ts';
import { planRegisters } from './plan.ts';
import {
  type ApplicationResult,
  type FeatureCheck,
  featuresStepSchema,
  keptStepSchema,
  type RegistersPlan,
  type RestateLogResult,
  sequencersStepSchema,
  tailsStepSchema,
} from './schema.ts';
import { writeRegisters } from './write.ts';

/**
 * Writes a reviewed set of registers. The order, and what each place in it survives:
 *
 *   1. keep         everything is observed and planned again; the values go into a file of this run before anything is
 *                   changed. They may exist in the memory of one node only, which is stopped next.
 *                   Nodes that go on without lost ones write down what their partitions applied, for the same reason.
 *   2. set aside    a lost built-in store: survivors' parts are copied and taken out, one node after the other. A store
 *                   that comes back from an old part would be a second control plane. They are started again, and wait.
 *   3. fill         the store is provisioned with the *original* nodes configuration, and never naively; then the
 *                   registers, epochs first. Into etcd: one transaction, once every address answers, for a node that
 *                   cannot reach one of them stops and forgets its cache.
 *   4. wait         nodes join with their own ids and take these registers for theirs. A leader whose epoch was raised over its
 *                   head is restarted: it would go on with the old one, and answer nobody.
 *   5. sequencers   known only now: a guess that is wrong stops a log whose last records must be completed first.
 *   6. verify       every log's tail is found by the cluster itself, every partition answers a call, and nodes know who leads it.
 *                   If not, its log tells of a later leader than we knew of: its epoch is raised above that one.
 *   7. application  guessed features are checked, and after a loss so are messages and waiting calls (`application.ts`).
 *
 * A cluster that gives up nodes may go through steps 2 and 3 for an inspection first (`inspect.ts`).
 *
 * Killed anywhere it is resumed: from step 2 on everything needed is in the run's file.
 */
export async function applyRegisters(reviewed: RegistersApplyInput): Promise<RegistersApplied> {
  const { journal, parts } = reviewed;
  const kept = await journal.step('keep', () => lookAgainAndKeep(reviewed), keptStepSchema.parse);
  for (const { name, address } of nodesToFlush(kept.plan))
    await journal.step(`flush ${name}`, () => parts.cluster.flushPartitions(address));
  const isInspected = kept.plan.inspection !== undefined;
  const final = isInspected ? await inspectAndPlanAgain({ ...reviewed, ...kept }) : kept;
  const extra = { ...reviewed.extra, stated: final.plan.stated };
  // A partition that was inspected reads its old loglet up to the seal that held the log. With the lost nodes disabled, it could
  // repair that loglet and read past the new end. So they are disabled only after the restart.
  const input = await writeRegisters({
    ...reviewed,
    ...final,
    extra,
    ...(isInspected && { postponed: NODES }),
  });
  for (const { name } of input.plan.nodes.filter((node) => node.restart))
    await journal.step(`restart ${name} as written`, () => restartNode(parts.hands, name));
  if (isInspected) await journal.step(STEPS.disable, () => disableLostNodes(input));
  return await settle(input);
}

export interface RegistersApplied extends ApplicationResult {
  /** As it was carried out: the cluster has gone on since it was reviewed. */
  readonly plan: RegistersPlan;
  readonly results: readonly RestateLogResult[];
  /** Nodes that did not join in time. */
  readonly missing: readonly string[];
  readonly keptAs: string;
}

/** Nodes that have joined take five seconds to believe that others live, and elect then. */
const ELECTION_MS = 20_000;

/** Once the registers are written, wherever: nodes join, what was guessed is settled, and every partition answers a call. */
export async function settle(input: KeptInput): Promise<RegistersApplied> {
  const { journal, plan, keptAs } = input;
  const joined = await journal.step('await the nodes', () => awaitJoined(input), missingStepSchema.parse);
  const missing = (await settleSequencers(input)) ?? joined;
  const { results, features } = await settleFeatures(input, await verifyPartitions(input));
  const { frozenElections } = plan;
  if (frozenElections !== undefined)
    await journal.step(STEPS.freeze, () => freezeElections(input, frozenElections));
  const application = await checkApplication(input, results);
  return { plan, results, missing, keptAs, ...(features !== undefined && { features }), ...application };
}

function verify(input: KeptInput, step: string, patienceMs: number): Promise<RestateLogResult[]> {
  return input.journal.step(step, () => findTails(input, patienceMs), tailsStepSchema.parse);
}

async function verifyPartitions(input: KeptInput): Promise<RestateLogResult[]> {
  const { journal, parts, plan } = input;
  // Where nodes were given up, those that are left may have to read whole logs before they lead.
  const results = await verify(
    input,
    'verify',
    plan.stated.lost === undefined ? ELECTION_MS : TAIL_MS + fillerMs(plan),
  );
  const failed = results.flatMap(({ logId, writable }) => (writable ? [] : [Number(logId)]));
  if (failed.length === 0) return results;
  const toRestart = await journal.step(
    'raise epochs',
    () => raiseEpochs(input, failed),
    missingStepSchema.parse,
  );
  for (const name of toRestart)
    await journal.step(`restart ${name} for its epoch`, () => restartNode(parts.hands, name));
  return await verify(input, 'verify again', TAIL_MS);
}

/** Partitions apply their fillers before they lead. This allows a millisecond for each. */
function fillerMs({ logs }: RegistersPlan): number {
  return logs.reduce((sum, { fillers }) => sum + Number(fillers?.count ?? 0n), 0);
}

/** The features are guessed only if the services are lost too, so no call is accepted before they are corrected. */
async function settleFeatures(
  input: KeptInput,
  results: readonly RestateLogResult[],
): Promise<{ readonly results: readonly RestateLogResult[]; readonly features?: FeatureCheck }> {
  const { journal, parts, plan } = input;
  if (plan.guessedFeatures === undefined) return { results };
  if (results.some(({ writable }) => !writable)) return { results, features: 'unchecked' };
  const features = await journal.step(
    STEPS.checkFeatures,
    () => checkFeatures(input),
    featuresStepSchema.parse,
  );
  if (features !== 'corrected') return { results, features };
  for (const { name } of plan.nodes.filter(({ state }) => state !== 'silent'))
    await journal.step(`restart ${name} for its features`, () => restartNode(parts.hands, name));
  return { results: await verify(input, 'verify with the features', TAIL_MS), features };
}

/**
 * A node that lived on tells the last leaders that it heard of. Nodes that were started know later ones, from the logs, once they have
 * joined; and their partitions keep to those. Answers which nodes go on with an epoch that is passed over.
 */
async function raiseEpochs(input: KeptInput, unverified: readonly number[]): Promise<string[]> {
  const { parts, extra, clock, plan: written } = input;
  // Lost nodes are given up by now: what is left is an ordinary cluster.
  const { lost: _, ...rest } = extra.stated;
  // Raised from the plan's second once more, versions would run ahead of the clock, and the next recovery would stay below them.
  const stated = { ...rest, plannedAt: Math.floor(clock.now() / 1_000) };
  const observed = await observeRestate(parts, { ...extra, stated });
  const observation = { ...observed, evidence: { ...observed.evidence, unverified } };
  const consent = consentOf(written);
  const { plan, values } = planRegisters({
    command: 'rebuild-metastore',
    observation,
    consent,
    stated: written.stated,
  });
  const registers = plan.registers.filter(({ key }) => key.startsWith(EPOCH_PREFIX));
  await replaceAll(parts.cluster.registers, { registers }, values);
  return plan.nodes.flatMap(({ name, restart }) => (restart ? [name] : []));
}

/** Other writers, the cluster's controller among them, change the chains too. */
const PATIENCE_MS = 60_000;
const TRY_AGAIN_MS = 250;

/**
 * Log-servers tell who wrote a loglet only once they have joined. Where they would refuse who was guessed, the chains are
 * written again, and the nodes that have joined are restarted one after the other: a running one goes on with the guess.
 * Answers which nodes did not join again, and nothing where nothing had to be done.
 */
async function settleSequencers(input: KeptInput): Promise<string[] | undefined> {
  const { plan, journal, parts } = input;
  if (plan.guessedSequencers === undefined) return undefined;
  const version = await journal.step(
    'sequencers',
    () => correctSequencers(input, plan.guessedSequencers ?? []),
    sequencersStepSchema.parse,
  );
  if (version === null) return undefined;
  for (const { name } of plan.nodes.filter(({ state }) => state !== 'silent'))
    await journal.step(`restart ${name}`, () => restartNode(parts.hands, name));
  return await journal.step(
    'await the restarted nodes',
    () => awaitJoined(input, version),
    missingStepSchema.parse,
  );
}

/** The version of the chains that nodes must be restarted for; `null`: they have the right ones. */
async function correctSequencers(input: KeptInput, names: readonly string[]): Promise<number | null> {
  const { parts, keep, keptAs, clock } = input;
  const { registers } = parts.cluster;
  const loglets = new Set(names.map(logletNamed));
  const looks = await askSequencers(input, [...loglets]);
  const written = chainsIn((await keep.load(keptAs)).get(CHAINS));
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    try {
      const current = await registers.get(CHAINS);
      const chains = chainsIn(current);
      const corrections = sequencersToCorrect(chains, looks, loglets);
      // Our own write may be there already, of a run that was killed right after it.
      if (current === undefined || corrections.size === 0)
        return sameSequencers(written, chains, loglets) ? null : chains.version;
      const version = current.version + 1;
      const bytes = patchChains(current.bytes, version, withSequencers(chains, corrections));
      await registers.compareAndSet(CHAINS, current.version, { version, bytes });
    } catch (error) {
      if (!isPortError(error, 'unavailable', 'outcomeUnknown') || clock.now() > deadline) throw error;
    }
    await clock.sleep(TRY_AGAIN_MS);
  }
}

/** What every log-server that joined says of each: as soon as the tables serve, and the loglet was asked for. */
async function askSequencers(
  input: RegistersApplyInput,
  loglets: readonly bigint[],
): Promise<readonly SequencerLook[]> {
  const { parts, clock } = input;
  const nodes = input.plan.nodes.flatMap(({ id, address, state }) =>
    id === undefined || state === 'silent' ? [] : [{ id, address }],
  );
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    const asked = await thoseWhoTell(parts.cluster, nodes, loglets);
    const looks = (await parts.cluster.sequencers()) ?? [];
    const told = new Set(looks.map(({ logletId, nodeId }) => `${logletId} ${serverIdOf(nodeId)}`));
    const isWhole = loglets.every((logletId) => asked.every((id) => told.has(`${logletId} ${id}`)));
    if (isWhole || clock.now() > deadline) return looks;
    await clock.sleep(TRY_AGAIN_MS);
  }
}

function chainsIn(register: RegisterValue | undefined): Chains {
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok === true) return decoded.value;
  throw new DrError('E_REGISTER_TAKEN', {
    message: `The chains that were just written cannot be read: ${decoded?.problem ?? 'they are gone'}. The nodes have joined with them.`,
    context: { key: CHAINS },
  });
}
