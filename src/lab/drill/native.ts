import { plural } from '../../core/text.ts';
import { openLog } from '../../engines/native/connection.ts';
import { type AckedEntry, parseAcked, verifyAcked } from '../../engines/native/verify/verifyAcked.ts';
import { readText } from '../../system/input.ts';
import { silentReporter } from '../../system/ports.ts';
import { pollUntil } from '../../system/retry.ts';
import { memberIds, paths } from '../sandbox/layout.ts';
import { runLoad } from '../sandbox/load.ts';
import { accessSandbox } from '../sandbox/members.ts';
import type { LoadSummary } from '../sandbox/results.ts';
import { upSandbox } from '../sandbox/up.ts';
import { startMembers } from '../sandbox/verbs.ts';
import type { Clients, Setting } from './play.ts';
import { checkReplica, runReplica } from './replica.ts';
import type { ClusterShape, DrillStage, Scenario, Scene } from './scenario.ts';
import { judge, type ReadBack } from './truth.ts';

const FIRST_ENTRIES = 2_000;

/**
 * Sets up a native cluster and a client that appends to it. Every acknowledged entry is read back at the end.
 */
export async function setNative(stage: DrillStage, scenario: Scenario): Promise<Setting<Scene>> {
  const scene = await startCluster(stage, scenario.cluster);
  return {
    scene,
    grow: () =>
      scene.step('load with reconfigurations', async () => {
        const reconfigureEvery = 200 + scene.below(200);
        const load = await runLoad({ ...loadOptions(scene), entries: FIRST_ENTRIES, reconfigureEvery });
        const detail = `${plural(load.acknowledged, 'entry')} over ${plural(load.reconfigurations + 1, 'loglet')}`;
        return { value: undefined, detail };
      }),
    begin: () => begin(scene, scenario),
  };
}

/** Starts the client and waits for its first acknowledgement, so that the disaster happens under load. */
async function begin(scene: Scene, scenario: Scenario): Promise<Clients> {
  const { step, logId } = scene;
  const before = (await acknowledged(scene)).length;
  const load = startLoad(scene, scenario);
  const lost = new AbortController();
  const untilLost = AbortSignal.any([lost.signal, scene.app.signal]);
  const replica = scenario.isReplaced && runReplica(scene.access.connection, logId, untilLost);
  scene.app.defer(async () => lost.abort());
  await acknowledgement(scene, load, (all) => all.length > before);
  return {
    goOn: async () => {
      lost.abort();
      if (scenario.isReplaced) await replace(scene, load);
    },
    followUp: async () => {
      // The restore has written a new cluster id into the configuration.
      if (scenario.isReplaced) scene.access = await accessSandbox(scene.app, scene.request.dir);
    },
    answeredSince: (at) => step('append', () => appendAgain(scene, load, at)),
    end: async (_, isBack) => {
      const unknown = await step('end the load', async () => {
        const { acknowledged: acked, unknown, failed } = await load.stop();
        const detail = `${acked} appended meanwhile, ${failed} refused, ${unknown} unknown`;
        return { value: unknown, detail };
      });
      if (isBack) await extend(scene);
      if (isBack && replica)
        await step('restart a replica', async () => ({
          value: undefined,
          detail: await checkReplica(scene.access.connection, logId, await replica),
        }));
      const found = await readBack(scene);
      const ackedAt = found.acked.map(({ at }) => at);
      return { logs: [logId], ackedAt, unknown, judge: (words) => judge(words, found) };
    },
  };
}

/**
 * Starts the cluster. If it needs a repository and none was given, it uses a directory next to the sandbox.
 */
async function startCluster(stage: DrillStage, shape: ClusterShape): Promise<Scene> {
  const { app, request, step } = stage;
  const { servers, zones, durability, nodesetSize, minNodesetSize, minZones } = shape;
  const isNeeded = shape.repository !== 'only if given';
  const repository = request.repository ?? (isNeeded ? `file://${request.dir}.repository` : undefined);
  const snapshots = isNeeded ? shape.repository : repository === undefined ? 'off' : 'required';
  await step('start the cluster', async () => {
    // Silence the reporter, because the stages of `upSandbox` would be nested inside this step.
    const status = await upSandbox(
      { ...app, reporter: silentReporter },
      {
        dir: request.dir,
        servers,
        zones,
        logs: 1,
        metaStore: request.metaStore === 'etcd' ? 'etcd' : 'file',
        ...(repository !== undefined && { repository }),
        policy: { durability, nodesetSize, minNodesetSize, minZones, snapshots },
      },
    );
    const { kind, members } = status.metaStore;
    const metaStore = `${plural(members.length, 'MetaStore member')} (${kind})`;
    const backups = repository === undefined ? 'no backup' : `backups ${snapshots}`;
    return { value: undefined, detail: `${plural(servers, 'LogServer')}, ${metaStore}, ${backups}` };
  });
  return { ...stage, access: await accessSandbox(app, request.dir) };
}

async function replace(scene: Scene, load: BackgroundLoad): Promise<void> {
  const { access, step } = scene;
  // Do not wait here, because the client's last append may take a while to fail. The load is awaited later.
  void load.stop();
  await step('start empty servers', async () => {
    await startMembers(access, memberIds(access.sandbox));
    return { value: undefined, detail: 'they have the settings of the lost ones' };
  });
}

/**
 * Returns the time of the first acknowledgement since `after`. If the background client gets none, a new
 * client appends an entry.
 */
async function appendAgain(scene: Scene, load: BackgroundLoad, after: number) {
  if (load.isRunning()) {
    const at = await acknowledgement(scene, load, (all) => all.find((one) => (one.at ?? 0) >= after)?.at);
    if (at !== undefined) return { value: at, detail: 'the client that kept writing got an acknowledgement' };
  }
  await runLoad({ ...loadOptions(scene), entries: 1 });
  return { value: scene.app.clock.now(), detail: 'a new client got an acknowledgement' };
}

/** Checks that the control plane works again by creating a new loglet and appending to it. */
async function extend(scene: Scene): Promise<void> {
  await scene.step('reconfigure and append', async () => {
    const { chain } = await openLog(scene.access.connection, scene.logId).reconfigure();
    await runLoad({ ...loadOptions(scene), entries: 10 });
    return { value: undefined, detail: `version ${chain.version}, generation ${chain.generation.number}` };
  });
}

async function readBack(scene: Scene): Promise<ReadBack> {
  const { step, logId, access } = scene;
  return await step('read every acknowledged entry back', async () => {
    const entries = await acknowledged(scene);
    // Bypass the chain cache, so that only entries that are reachable through the MetaStore count.
    const log = openLog(access.connection, logId, { cached: false });
    const { lost, checked } = await verifyAcked(log, logId, entries);
    const acked = entries.map(({ position, at }) => ({ position: BigInt(position), at: at ?? 0 }));
    return {
      value: { lost: lost.map((one) => one.position), acked },
      detail: `${checked - lost.length} of ${checked}`,
    };
  });
}

const POLL_MS = 20;

/**
 * Polls the client's recorded acknowledgements until `wanted` returns a value. Returns `undefined` if the
 * client stops first.
 */
async function acknowledgement<T>(
  scene: Scene,
  load: BackgroundLoad,
  wanted: (all: Awaited<ReturnType<typeof acknowledged>>) => T | undefined | false,
): Promise<T | undefined> {
  const { clock, signal } = scene.app;
  const read = async () => ({
    isLast: !load.isRunning(),
    found: wanted(await acknowledged(scene)) || undefined,
  });
  const isDone = ({ isLast, found }: Awaited<ReturnType<typeof read>>) => isLast || found !== undefined;
  return (await pollUntil(clock, { everyMs: POLL_MS, signal }, read, isDone)).found;
}

interface BackgroundLoad {
  /** Stops the client after its current append, and returns its summary. */
  stop(): Promise<LoadSummary>;
  isRunning(): boolean;
}

/**
 * The pause between appends. At full speed, the client would take CPU time from the recovery that is being
 * timed.
 */
const PACE_MS = 50;

/** Starts a client that appends throughout the disaster and knows nothing about it. */
function startLoad(scene: Scene, { clients }: Scenario): BackgroundLoad {
  const ending = new AbortController();
  const log = openLog(scene.access.connection, scene.logId, { mayReconfigure: clients !== 'only wait' });
  const running = runLoad({ ...loadOptions(scene), log, pauseMs: PACE_MS, signal: ending.signal });
  // `stop` reports a failure of the load. Until then, the failure must not become an unhandled rejection.
  const stop = () => ending.abort();
  running.then(stop, stop);
  // Also stop if the drill is interrupted. Otherwise an append would continue while the cluster is shut down.
  scene.app.signal.addEventListener('abort', stop, { once: true });
  return {
    stop: () => {
      ending.abort();
      return running;
    },
    isRunning: () => !ending.signal.aborted,
  };
}

export function loadOptions({ app, access, logId }: Scene) {
  return {
    logId,
    log: openLog(access.connection, logId),
    sizeBytes: 200,
    ackedFile: paths.acked(access.sandbox.dir),
    loadId: app.random.ulid(),
    clock: app.clock,
    reporter: silentReporter,
    signal: app.signal,
  };
}

/** Returns the entries that were acknowledged so far, in the order of their acknowledgement. */
async function acknowledged({ access, logId }: Scene): Promise<readonly AckedEntry[]> {
  const file = paths.acked(access.sandbox.dir);
  return parseAcked(await readText(file), file).get(logId) ?? [];
}
