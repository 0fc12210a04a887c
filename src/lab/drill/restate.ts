import type { App } from '../../cli/app.ts';
import { DrError, isPortError } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import type { RestateCluster } from '../../engines/restate/Cluster.ts';
import { silentReporter } from '../../system/ports.ts';
import { openSandbox, paths } from '../sandbox/layout.ts';
import {
  awaitApplied,
  CallLoad,
  type CounterVerdict,
  checkCounters,
  ingressOf,
  readChains,
  settle,
} from '../sandbox/restate/counters.ts';
import { loseMetadata, volumesOf } from '../sandbox/restate/lostDisks.ts';
import { restateSandbox } from '../sandbox/restate/members.ts';
import { deployCounters, upRestateSandbox } from '../sandbox/restate/up.ts';
import { killMembers, startMembers } from '../sandbox/verbs.ts';
import type { Clients, Setting } from './play.ts';
import { operate } from './recovery.ts';
import type { DrillStage, Operator, RestateScenario, RestateScene } from './scenario.ts';
import { type Told, type Words, wrongWords } from './truth.ts';

const FIRST_CALLS = 120;

/** A Restate cluster, and clients that call counters: each acknowledged addition has to be in them. */
export async function setRestate(
  stage: DrillStage,
  scenario: RestateScenario,
): Promise<Setting<RestateScene>> {
  const scene = await startRestate(stage, scenario.cluster);
  const { cluster, app } = scene;
  const callers = new Callers(scene);
  return {
    scene,
    grow: (operator) =>
      scene.step('calls with reconfigurations', async () => {
        await settle(cluster, app.clock, app.signal);
        callers.start();
        await callers.more(FIRST_CALLS + scene.below(FIRST_CALLS));
        // Older than the last segments.
        if (scenario.cluster.backup === 'stale') await operator.hands.run(['backup']);
        const version = await reconfigureAll(scene, operator);
        await callers.more(FIRST_CALLS);
        await settle(cluster, app.clock, app.signal);
        const detail = `${callers.load.acknowledged} calls; the chains are at version ${version}`;
        return { value: undefined, detail };
      }),
    begin: async () => {
      if (scenario.callers === 'pause') {
        await callers.stop();
        await awaitApplied(cluster, app.clock, app.signal);
      }
      return clientsOf(scene, callers);
    },
  };
}

function clientsOf(scene: StartedScene, callers: Callers): Clients {
  const { step, cluster } = scene;
  const { load } = callers;
  return {
    goOn: async () => callers.start(),
    answeredSince: (at) =>
      step('call', async () => {
        const value = await callers.firstSince(at);
        return { value, detail: 'the callers that called all along were acknowledged' };
      }),
    end: async (operator, isBack) => {
      if (isBack)
        await step('reconfigure and call', async () => {
          const version = await reconfigureAll(scene, operator);
          await callers.more(20);
          return { value: undefined, detail: `the chains are at version ${version}` };
        });
      const counters = await step('hold every counter against its callers', async () => {
        await callers.stop();
        const value = await checkCounters(scene.ingress, load.counters);
        const told = `${load.acknowledged} acknowledged, ${load.unknown} unknown`;
        return { value, detail: `${told}; ${lostOf(value)} are gone` };
      });
      const { logs } = await readChains(cluster);
      return {
        logs: [...logs.keys()].map((id) => logId(String(id))),
        ...{ ackedAt: load.acknowledgedAt, unknown: load.unknown },
        judge: (words) => judgeCounters(words, counters, load.acknowledgedAt),
      };
    },
  };
}

/** Every log gets a new segment. Answers the version of the chains then. */
async function reconfigureAll(scene: RestateScene, operator: Operator): Promise<number> {
  const { logs } = await readChains(scene.cluster);
  for (const id of logs.keys()) await again(scene, () => operate(operator, 'reconfigure', String(id)));
  return (await readChains(scene.cluster)).version;
}

const TRIES = 120;
const PAUSE_MS = 500;

/** Nodes take a while to hear of a new configuration, and change it themselves, too: then it is tried again. */
export async function again<T>({ app }: DrillStage, act: () => Promise<T>): Promise<T> {
  for (let left = TRIES - 1; ; left -= 1) {
    try {
      return await act();
    } catch (error) {
      if (left === 0 || !(isPortError(error) || error instanceof DrError)) throw error;
      await app.clock.sleep(PAUSE_MS, app.signal);
    }
  }
}

function lostOf(counters: readonly CounterVerdict[]): number {
  return counters.reduce((all, { acknowledged, value }) => all + Math.max(0, acknowledged - value), 0);
}

/** The recovery's words held against the counters. Pure. A counter tells how many calls are gone, and not which. */
export function judgeCounters(
  words: Words,
  counters: readonly CounterVerdict[],
  ackedAt: readonly number[],
): Told {
  const { expect, verdict, stated, sincePoint: { from, to } = { from: -Infinity, to: Infinity } } = words;
  const sum = (of: (one: CounterVerdict) => number) => counters.reduce((all, one) => all + of(one), 0);
  const lost = lostOf(counters);
  const later = ackedAt.filter((at) => at >= from && at < to).length;
  const twice = sum(({ acknowledged, unknown, value }) => Math.max(0, value - acknowledged - unknown));
  // What log-servers were told before they died differs from run to run: it may suffice for a proof, and then it is right.
  const isProven = expect.verdict === 'unproven' && verdict === 'proven' && lost === 0;
  const problems = [
    ...wrongWords(isProven ? { ...words, verdict: 'unproven' } : words, { lost, what: 'calls' }),
    ...(lost > 0 && stated.length === 0
      ? [`${lost} acknowledged calls are gone, and no plan had spoken of a loss.`]
      : []),
    ...(lost > later ? [`${lost} acknowledged calls are gone; ${later} came after the restore point.`] : []),
    ...(twice > 0
      ? [`Counters stand ${twice} higher than they were ever asked to: calls were applied twice.`]
      : []),
  ];
  return {
    ...{ problems, ok: problems.length === 0 },
    ...{ rpoEntries: lost, lostEntries: lost, rpoSeconds: lost === 0 ? 0 : null },
    ackedEntries: sum(({ acknowledged }) => acknowledged),
  };
}

const NODES = 3;

const LOOK_AGAIN_MS = 100;
const PATIENCE_MS = 60_000;

/** A node listens before it answers; people look later than that. */
async function allAnswer(cluster: RestateCluster, { clock, signal }: App): Promise<void> {
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    const silent = (await cluster.look()).filter(({ answer }) => answer.kind !== 'answered');
    if (silent.length === 0) return;
    if (clock.now() > deadline)
      throw new DrError('E_UNREACHABLE', {
        message: `${silent.map(({ address }) => address).join(', ')} was restarted and does not answer. It is this machine's doing, not the disaster's: its output is in the drill's directory.`,
        hint: 'Run the drill again.',
      });
    await clock.sleep(LOOK_AGAIN_MS, signal);
  }
}

/** A scene, and where its counters are called. */
interface StartedScene extends RestateScene {
  readonly ingress: readonly string[];
}

/** Starts three Restate nodes with counters on them. */
async function startRestate(
  stage: DrillStage,
  { backup }: RestateScenario['cluster'],
): Promise<StartedScene> {
  const { app, request, step } = stage;
  const metaStore = request.metaStore === 'etcd' ? 'etcd' : 'builtin';
  const repository =
    request.repository ?? (backup === 'none' ? undefined : `file://${request.dir}.repository`);
  await step('start the cluster', async () => {
    const where = metaStore === 'etcd' ? 'an etcd of three members' : 'their own metadata store';
    await upRestateSandbox(
      { ...app, reporter: silentReporter },
      {
        ...{ dir: request.dir, nodes: NODES, metaStore, metadataNodes: 0 },
        ...(repository !== undefined && { repository }),
      },
    );
    return { value: undefined, detail: `${NODES} Restate nodes with ${where}, counters on them` };
  });
  const sandbox = await openSandbox(request.dir);
  const access = restateSandbox(sandbox, app.clock);
  const { cluster } = await app.connectRestateTo(paths.config(request.dir));
  return {
    ...stage,
    cluster,
    ingress: ingressOf(sandbox),
    nodes: sandbox.state.logServers.map(({ id }) => id),
    kill: (...ids) => killMembers(sandbox, ids, app.clock).then(() => undefined),
    start: (...ids) => startMembers(access, ids).then(() => undefined),
    loseMetadata: async (options) => {
      const { lost } = await loseMetadata(access, options);
      if (metaStore === 'builtin' && !options.stayDown) await allAnswer(cluster, app);
      return lost;
    },
    deploy: () => deployCounters(sandbox.state),
    volumes: volumesOf(sandbox, app.clock),
  };
}

const CALL_AGAIN_MS = 20;
/** How long callers wait for a cluster that is said to be whole. */
const CALLS_MS = 120_000;

/** Callers that add to counters all through a drill, and know nothing of it. What they were told is the truth. */
class Callers {
  readonly load: CallLoad;
  readonly #scene: StartedScene;
  #running: { readonly ending: AbortController; readonly ended: Promise<void> } | undefined;

  constructor(scene: StartedScene) {
    const { ingress, app } = scene;
    this.#scene = scene;
    this.load = new CallLoad({ ingress, isPaced: true, clock: app.clock });
    // Also when the drill is interrupted: calls under way would go on while their cluster is taken down.
    app.signal.addEventListener('abort', () => this.#running?.ending.abort(), { once: true });
  }

  start(): void {
    if (this.#running !== undefined) return;
    const ending = new AbortController();
    this.#running = { ending, ended: this.load.run(ending.signal) };
  }

  /** Ends the calls, each with its answer. */
  async stop(): Promise<void> {
    this.#running?.ending.abort();
    await this.#running?.ended;
    this.#running = undefined;
  }

  async more(additions: number): Promise<void> {
    const wanted = this.load.hurry(additions);
    await this.#until(`${additions} more calls`, () => this.load.acknowledged >= wanted || undefined);
  }

  /** When the first addition after that moment was acknowledged. */
  firstSince(at: number): Promise<number> {
    return this.#until('a call', () => this.load.acknowledgedAt.find((time) => time >= at));
  }

  async #until<T>(what: string, found: () => T | undefined): Promise<T> {
    const { clock, signal } = this.#scene.app;
    const deadline = clock.now() + CALLS_MS;
    for (;;) {
      const value = found();
      if (value !== undefined) return value;
      if (clock.now() > deadline) throw new Error(`${what} should have been acknowledged by now`);
      await clock.sleep(CALL_AGAIN_MS, signal);
    }
  }
}
