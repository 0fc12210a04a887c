import type { App } from '../../commands/shared/app.ts';
import { DrError, isFailure } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import { applicationResultSchema } from '../../core/restate/application/application.ts';
import { plural } from '../../core/text.ts';
import type { RestateCluster } from '../../engines/restate/cluster.ts';
import { silentReporter } from '../../system/ports.ts';
import { pollUntil, retry } from '../../system/retry.ts';
import { openSandbox, paths } from '../sandbox/layout.ts';
import { checkBank, describeCheck } from '../sandbox/restate/bank/check.ts';
import { Bank } from '../sandbox/restate/bank/client.ts';
import { startJobs, upgradeWithJobsInFlight } from '../sandbox/restate/bank/jobs.ts';
import { CallLoad } from '../sandbox/restate/load.ts';
import { loseMetadata, openVolumes } from '../sandbox/restate/lostDisks.ts';
import { restateSandbox } from '../sandbox/restate/members.ts';
import { awaitApplied, readChains, settle } from '../sandbox/restate/settle.ts';
import { upRestateSandbox } from '../sandbox/restate/up.ts';
import { killMembers, startMembers } from '../sandbox/verbs.ts';
import type { Clients, Setting } from './play.ts';
import { operate } from './recovery.ts';
import { type Checkpoint, findAllowance, judgeRecovery } from './restateTruth.ts';
import type { DrillStage, Operator, RestateScenario, RestateScene } from './scenario.ts';

const FIRST_PAYMENTS = 40;
const stuckSchema = applicationResultSchema.pick({ stuckInvocations: true });

/** A Restate cluster that runs the bank, and clients that make payments throughout the drill. */
export async function setRestate(
  stage: DrillStage,
  scenario: RestateScenario,
): Promise<Setting<RestateScene>> {
  const scene = await startRestate(stage, scenario.cluster);
  const { cluster, app, bank, step } = scene;
  const callers = new Callers(scene);
  const checkpoints: Checkpoint[] = [];
  return {
    scene,
    grow: async (operator) => {
      await step('open the bank', async () => {
        await settle(cluster, app.clock, app.signal);
        await bank.openAccounts();
        await upgradeWithJobsInFlight(bank);
        const detail =
          `two accounts in each of ${PARTITIONS} partitions; two deployments, ` +
          'with jobs pinned to the older one';
        return { value: undefined, detail };
      });
      await step('payments with reconfigurations', async () => {
        callers.start();
        await callers.more(FIRST_PAYMENTS + scene.below(FIRST_PAYMENTS));
        // Back up before the reconfiguration, so that the backup lacks the last segments.
        if (scenario.cluster.backup === 'stale') await operator.runner.run(['backup', '--no-data']);
        const version = await reconfigureAll(scene, operator);
        await callers.more(FIRST_PAYMENTS);
        await settle(cluster, app.clock, app.signal);
        checkpoints.push(await takeCheckpoint(scene));
        await startJobs(bank);
        const detail = `${plural(callers.load.acknowledged, 'payment')}; the chains are at version ${version}`;
        return { value: undefined, detail };
      });
    },
    begin: async () => {
      if (scenario.callers === 'pause') {
        await callers.stop();
        checkpoints.push(await takeCheckpoint(scene));
        await awaitApplied(cluster, app.clock, app.signal);
      }
      return createClients(scene, scenario, callers, checkpoints);
    },
  };
}

async function takeCheckpoint(scene: RestateScene): Promise<Checkpoint> {
  const { app, bank, cluster, logs } = scene;
  const at = app.clock.now();
  await bank.drain();
  const tails = await Promise.all(logs.map((log) => again(scene, () => cluster.findTail(Number(log)))));
  return { at, tails: tails.map(({ lsn }) => lsn) };
}

function createClients(
  scene: RestateScene,
  scenario: RestateScenario,
  callers: Callers,
  checkpoints: readonly Checkpoint[],
): Clients {
  const { step, bank, logs } = scene;
  const { load } = callers;
  let killed: readonly string[] = [];
  return {
    goOn: async () => callers.start(),
    followUp: async (results) => {
      const stuck = results.flatMap((result) => stuckSchema.parse(result).stuckInvocations ?? []);
      if (stuck.length === 0) return;
      killed = await step('kill the stuck invocations', async () => {
        if (!scenario.mayStrandInvocations)
          throw new Error(
            `the recovery lists ${plural(stuck.length, 'invocation')} as stuck, but this disaster leaves none`,
          );
        const value = await bank.kill(stuck.map(({ id }) => id));
        return { value, detail: `${value.length} killed, as listed by the recovery` };
      });
    },
    answeredSince: (at) =>
      step('call', async () => {
        const value = await callers.firstSince(at);
        return { value, detail: 'the callers that kept calling got acknowledgements' };
      }),
    end: async (operator, isBack, { applied, detectedAt }) => {
      if (isBack)
        await step('reconfigure and call', async () => {
          const version = await reconfigureAll(scene, operator);
          await callers.more(20);
          return { value: undefined, detail: `the chains are at version ${version}` };
        });
      const checked = await step('check the bank', async () => {
        await callers.stop();
        const allowance = findAllowance(applied, { partitions: logs.length, checkpoints, until: detectedAt });
        const value = await checkBank(bank, { ...allowance, killed });
        return { value, detail: describeCheck(value) };
      });
      return {
        logs: logs.map(logId),
        ackedAt: load.acknowledgedAt,
        unknown: load.unknown,
        judge: (words) => ({
          ...judgeRecovery(words, checked, load.acknowledged),
          killedInvocations: killed.length,
        }),
      };
    },
  };
}

/** Gives every log a new segment, and returns the resulting version of the chains. */
async function reconfigureAll(scene: RestateScene, operator: Operator): Promise<number> {
  const { logs } = await readChains(scene.cluster);
  for (const id of logs.keys()) await again(scene, () => operate(operator, 'reconfigure', String(id)));
  return (await readChains(scene.cluster)).version;
}

/** Retries `act`. Nodes take a while to learn of a new configuration, and they also change it themselves. */
export function again<T>({ app }: DrillStage, act: () => Promise<T>): Promise<T> {
  return retry(app.clock, { attempts: 120, everyMs: 500, signal: app.signal }, act, isFailure);
}

const NODES = 3;
/** Not a power of two, because those hide rounding errors in the partitions' key ranges. */
const PARTITIONS = 3;

/**
 * Waits until every node responds. A node listens before it can respond, and a real operator would not look
 * that early.
 */
async function allAnswer(cluster: RestateCluster, { clock, signal }: App): Promise<void> {
  const listSilent = async () => (await cluster.observe()).filter(({ answer }) => answer.kind !== 'answered');
  const silent = await pollUntil(
    clock,
    { forMs: 60_000, everyMs: 100, signal },
    listSilent,
    (nodes) => nodes.length === 0,
  );
  if (silent.length === 0) return;
  throw new DrError('E_UNREACHABLE', {
    message:
      `${silent.map(({ address }) => address).join(', ')} was restarted but does not answer. ` +
      'This is a problem of this machine, and not part of the scenario. ' +
      "The node's output is in the drill's directory.",
    hint: 'Run the drill again.',
  });
}

/** Starts three Restate nodes and the application's service. */
async function startRestate(
  stage: DrillStage,
  { backup }: RestateScenario['cluster'],
): Promise<RestateScene> {
  const { app, request, step } = stage;
  const metaStore = request.metaStore === 'etcd' ? 'etcd' : 'builtin';
  const repository =
    request.repository ?? (backup === 'none' ? undefined : `file://${request.dir}.repository`);
  await step('start the cluster', async () => {
    const where = metaStore === 'etcd' ? 'an etcd of three members' : 'their own metadata store';
    await upRestateSandbox(
      { ...app, reporter: silentReporter },
      {
        dir: request.dir,
        nodes: NODES,
        partitions: PARTITIONS,
        metaStore,
        metadataNodes: 0,
        ...(repository !== undefined && { repository }),
      },
    );
    return { value: undefined, detail: `${NODES} Restate nodes with ${where}` };
  });
  const sandbox = await openSandbox(request.dir);
  const access = restateSandbox(sandbox, app.clock);
  const { cluster } = await app.connectRestateTo(paths.config(request.dir));
  let serving = sandbox;
  const bank = new Bank({ state: () => serving.state, clock: app.clock, signal: app.signal });
  app.defer(() => bank.close());
  const scene: RestateScene = {
    ...stage,
    cluster,
    bank,
    logs: sandbox.state.logs,
    nodes: sandbox.state.logServers.map(({ id }) => id),
    kill: (...ids) => killMembers(sandbox, ids, app.clock).then(() => undefined),
    start: (...ids) => startMembers(access, ids).then(() => undefined),
    loseMetadata: async (options) => {
      const { lost } = await loseMetadata(access, options);
      if (metaStore === 'builtin' && !options.stayDown) await allAnswer(cluster, app);
      return lost;
    },
    volumes: openVolumes(sandbox, app.clock),
    moveTo: async (dir) => {
      serving = await openSandbox(dir);
      const moved = await app.connectRestateTo(paths.config(dir));
      Object.assign(scene, { cluster: moved.cluster, request: { ...request, dir } });
    },
  };
  return scene;
}

/** How long to wait for acknowledgements from a cluster that is supposed to be healthy. */
const CALLING = { forMs: 120_000, everyMs: 20 };

/** Clients that make payments throughout a drill and know nothing about it. */
class Callers {
  readonly load: CallLoad;
  readonly #scene: RestateScene;
  #running: { readonly ending: AbortController; readonly ended: Promise<void> } | undefined;

  constructor(scene: RestateScene) {
    const { bank, app } = scene;
    this.#scene = scene;
    this.load = new CallLoad({ call: () => bank.pay(), isPaced: true, clock: app.clock });
    // Also stop if the drill is interrupted. Otherwise calls would continue while the cluster is shut down.
    app.signal.addEventListener('abort', () => this.#running?.ending.abort(), { once: true });
    // A step that fails leaves the callers running, and they would keep the process alive.
    app.defer(async () => this.#running?.ending.abort());
  }

  start(): void {
    if (this.#running !== undefined) return;
    const ending = new AbortController();
    this.#running = { ending, ended: this.load.run(ending.signal) };
  }

  /** Stops making calls, and waits for those in flight to finish. */
  async stop(): Promise<void> {
    this.#running?.ending.abort();
    await this.#running?.ended;
    this.#running = undefined;
  }

  async more(calls: number): Promise<void> {
    const wanted = this.load.hurry(calls);
    await this.#until(plural(calls, 'more call'), () => this.load.acknowledged >= wanted || undefined);
  }

  /** Returns the time of the first payment acknowledgement since `at`. */
  firstSince(at: number): Promise<number> {
    return this.#until('a call', () => this.load.acknowledgedAt.find((time) => time >= at));
  }

  async #until<T>(what: string, found: () => T | undefined): Promise<T> {
    const { clock, signal } = this.#scene.app;
    const value = await pollUntil(clock, { ...CALLING, signal }, found);
    if (value !== undefined) return value;
    throw new Error(
      `${what} should have been acknowledged by now; the last failure was: ${this.load.whyUnknown}`,
    );
  }
}
