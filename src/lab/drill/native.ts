import { readFile } from 'node:fs/promises';
import { openLog } from '../../engines/connection.ts';
import { silentReporter } from '../../system/ports.ts';
import { type AckedEntry, parseAcked, verifyAcked } from '../../verbs/verify/acked.ts';
import { paths } from '../sandbox/layout.ts';
import { runLoad } from '../sandbox/load.ts';
import { accessSandbox } from '../sandbox/members.ts';
import type { LoadSummary } from '../sandbox/results.ts';
import { replaceCluster, upSandbox } from '../sandbox/up.ts';
import type { Clients, Setting } from './play.ts';
import type { ClusterShape, DrillStage, Scenario, Scene } from './scenario.ts';
import { judge, type ReadBack } from './truth.ts';

const FIRST_ENTRIES = 2_000;

/** A native cluster, and a client that appends: every entry that it was acknowledged has to read back. */
export async function setNative(stage: DrillStage, scenario: Scenario): Promise<Setting<Scene>> {
  const scene = await startCluster(stage, scenario.cluster);
  return {
    scene,
    grow: () =>
      scene.step('load with reconfigurations', async () => {
        const reconfigureEvery = 200 + scene.below(200);
        const load = await runLoad({ ...loadOptions(scene), entries: FIRST_ENTRIES, reconfigureEvery });
        const detail = `${load.acknowledged} entries over ${load.reconfigurations + 1} loglets`;
        return { value: undefined, detail };
      }),
    begin: () => begin(scene, scenario),
  };
}

/** Resolves when the client has had its first answers: the disaster comes in the middle of its work. */
async function begin(scene: Scene, scenario: Scenario): Promise<Clients> {
  const { step, logId } = scene;
  const before = (await acknowledged(scene)).length;
  const load = startLoad(scene, scenario);
  await acknowledgement(scene, load, (all) => all.length > before);
  return {
    goOn: async () => {
      if (scenario.isReplaced) await replace(scene, load);
    },
    answeredSince: (at) => step('append', () => appendAgain(scene, load, at)),
    end: async (_, isBack) => {
      const unknown = await step('end the load', async () => {
        const { acknowledged: acked, unknown, failed } = await load.stop();
        const detail = `${acked} appended meanwhile, ${failed} refused, ${unknown} unknown`;
        return { value: unknown, detail };
      });
      if (isBack) await extend(scene);
      const found = await readBack(scene);
      const ackedAt = found.acked.map(({ at }) => at);
      return { logs: [logId], ackedAt, unknown, judge: (words) => judge(words, found) };
    },
  };
}

/** Its repository lies beside it unless another was given. */
async function startCluster(stage: DrillStage, shape: ClusterShape): Promise<Scene> {
  const { app, request, step } = stage;
  const { servers, zones, durability, nodesetSize, minNodesetSize, minZones } = shape;
  const isNeeded = shape.repository !== 'only if given';
  const repository = request.repository ?? (isNeeded ? `file://${request.dir}.repository` : undefined);
  const snapshots = isNeeded ? shape.repository : repository === undefined ? 'off' : 'required';
  await step('start the cluster', async () => {
    // Its own stages would run inside this one.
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
    const metaStore = `${members.length} MetaStore member${members.length === 1 ? '' : 's'} (${kind})`;
    const backups = repository === undefined ? 'no backup' : `backups ${snapshots}`;
    return { value: undefined, detail: `${servers} LogServers, ${metaStore}, ${backups}` };
  });
  return { ...stage, access: await accessSandbox(app, request.dir) };
}

async function replace(scene: Scene, load: BackgroundLoad): Promise<void> {
  const { app, request, step } = scene;
  // Its last append may take a while to fail. Its end is awaited later.
  void load.stop();
  await step('start another cluster in its place', async () => {
    await replaceCluster({ ...app, reporter: silentReporter }, request.dir);
    return { value: undefined, detail: 'it is empty, and knows the repository' };
  });
  scene.access = await accessSandbox(app, request.dir);
}

/** When the first append after that moment was acknowledged: the client's own, or one that is tried now. */
async function appendAgain(scene: Scene, load: BackgroundLoad, after: number) {
  if (load.isRunning()) {
    const at = await acknowledgement(scene, load, (all) => all.find((one) => (one.at ?? 0) >= after)?.at);
    if (at !== undefined) return { value: at, detail: 'the client that wrote all along was acknowledged' };
  }
  await runLoad({ ...loadOptions(scene), entries: 1 });
  return { value: scene.app.clock.now(), detail: 'acknowledged to a new client' };
}

/** The control plane works again: a new loglet, and an entry in it. */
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
    // Without the cache: only what the MetaStore leads to counts.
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

/** Looks at what the client wrote down until it is as wanted; `undefined` when the client ended before. */
async function acknowledgement<T>(
  scene: Scene,
  load: BackgroundLoad,
  wanted: (all: Awaited<ReturnType<typeof acknowledged>>) => T | undefined | false,
): Promise<T | undefined> {
  for (;;) {
    const isLast = !load.isRunning();
    const found = wanted(await acknowledged(scene));
    if (found !== undefined && found !== false) return found;
    if (isLast) return undefined;
    await scene.app.clock.sleep(POLL_MS, scene.app.signal);
  }
}

interface BackgroundLoad {
  /** Ends it after the append under way, and tells what it did. */
  stop(): Promise<LoadSummary>;
  isRunning(): boolean;
}

/** At full speed a client takes the processor from the recovery that is timed. */
const PACE_MS = 50;

/** A client that appends all through the disaster, and knows nothing of it. */
function startLoad(scene: Scene, { clients }: Scenario): BackgroundLoad {
  const ending = new AbortController();
  const log = openLog(scene.access.connection, scene.logId, {
    mayReconfigure: clients !== 'only wait',
  });
  const running = runLoad({ ...loadOptions(scene), log, pauseMs: PACE_MS, signal: ending.signal });
  let isRunning = true;
  // Its failure is told by `stop`; until then it must not be an unhandled one.
  const ended = () => {
    isRunning = false;
  };
  running.then(ended, ended);
  // Also when the drill is interrupted: an append under way would go on while its cluster is taken down.
  scene.app.signal.addEventListener('abort', () => ending.abort(), { once: true });
  return {
    stop: () => {
      ending.abort();
      return running;
    },
    isRunning: () => isRunning && !ending.signal.aborted,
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

/** What was acknowledged so far, in the order of the acknowledgements. */
async function acknowledged({ access, logId }: Scene): Promise<readonly AckedEntry[]> {
  const file = paths.acked(access.sandbox.dir);
  return parseAcked(await readFile(file, 'utf8'), file).get(logId) ?? [];
}
