import { readdir } from 'node:fs/promises';
import { resolve } from 'node:path';
import { stringify } from 'yaml';
import type { App } from '../../commands/shared/app.ts';
import { shellText } from '../../core/commandLine.ts';
import { zoneOf } from '../../core/durability.ts';
import { DrError } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import { FIRST_GENERATION } from '../../core/native/generation.ts';
import { plural } from '../../core/text.ts';
import { findZooKeeper } from '../../engines/metastore/zookeeper/server.ts';
import { openLog } from '../../engines/native/connection.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { exists, makeDirectory } from '../../system/durableFile.ts';
import { replaceFile } from '../../system/files.ts';
import { freePorts } from '../../system/network.ts';
import { memberIds, openSandbox, paths, type Sandbox, saveSandbox, urlOf } from './layout.ts';
import { accessSandbox, type SandboxAccess, startableSandbox } from './members.ts';
import { configureMetaStore, METASTORES, type MetaStoreKind } from './metaStores.ts';
import type { SandboxState, SandboxStatus } from './results.ts';
import { sandboxStatus, startMembers, stopSandbox } from './verbs.ts';
import { designEnsemble, ensembleUrl } from './zookeeper.ts';

export interface UpRequest {
  readonly dir: string;
  readonly servers: number;
  readonly zones: number;
  readonly logs: number;
  readonly metaStore: MetaStoreKind;
  /** Whether to start an ensemble for ZooKeeper loglets. */
  readonly zookeeper?: boolean;
  readonly repository?: string;
  readonly policy: SandboxPolicy;
  readonly madeWith?: MadeWith;
}

/** The options as they were typed, keyed by flag. */
export type MadeWith = Readonly<Record<string, string>>;

export async function upSandbox(app: App, request: UpRequest): Promise<SandboxStatus> {
  return await makeSandbox(app, request, {
    design: () => designSandbox(app, request),
    start: async ({ dir, state }) => {
      await replaceFile(paths.config(dir), sandboxConfig(state, request.policy));
      await startAll(app, dir);
    },
  });
}

/**
 * Creates a sandbox, or restarts a stopped one. If a new sandbox fails to start completely, it is stopped, so
 * that no untracked process keeps running.
 */
export async function makeSandbox(
  app: App,
  request: { readonly dir: string; readonly metaStore: MetaStoreKind | 'builtin' } & Pick<
    UpRequest,
    'zookeeper' | 'madeWith'
  >,
  engine: { design(): Promise<SandboxState>; start(sandbox: Sandbox): Promise<void> },
): Promise<SandboxStatus> {
  const dir = resolve(request.dir);
  if (await exists(paths.state(dir))) return await restartSandbox(app, dir, request.madeWith);
  if (request.metaStore !== 'builtin') await METASTORES[request.metaStore].requireProgram?.();
  if (request.zookeeper) await findZooKeeper();
  await assertEmpty(dir);
  const sandbox: Sandbox = { dir, state: await engine.design() };
  await saveSandbox(sandbox);
  let complete = false;
  // This also runs if the user interrupts the command.
  app.defer(async () => {
    if (!complete) await stopSandbox(sandbox, { clock: app.clock, deleteData: false });
  });
  await engine.start(sandbox);
  complete = true;
  return await sandboxStatus(sandbox);
}

const LOGS_AT_A_TIME = 16;

async function startAll(app: App, dir: string): Promise<void> {
  const stage = app.reporter.stage('starting the processes');
  const found = await accessSandbox(app, dir, { create: true });
  const { state } = found.sandbox;
  await Promise.all(memberIds(found.sandbox).map((id) => found.start(id)));
  app.signal.throwIfAborted();
  stage.update('admitting the servers');
  await admitAll(found);
  stage.update('creating the logs');
  const { connection } = found;
  await TaskPool.each(state.logs, LOGS_AT_A_TIME, (name) =>
    openLog(connection, logId(name)).create({ clusterId: connection.cluster.clusterId }),
  );
  const members = state.metaStore.members.length;
  stage.done(`${plural(state.logServers.length, 'LogServer')}, ${plural(members, 'MetaStore member')}`);
}

/**
 * Admits every store with the first generation. That is correct because all stores are newly formatted and
 * the cluster has no generation yet.
 */
async function admitAll({ logServers }: SandboxAccess): Promise<void> {
  await Promise.all(
    [...logServers.values()].map(async (server) => {
      const { storeId } = await server.status();
      const answer = await server.admit(FIRST_GENERATION, storeId);
      if (answer.ok || answer.refusal.code === 'alreadyAdmitted') return;
      throw new DrError('E_UNEXPECTED', {
        message:
          `${server.serverId} was formatted, but not admitted (${answer.refusal.code}). ` +
          'The sandbox holds no data.',
      });
    }),
  );
}

async function restartSandbox(app: App, dir: string, asked: MadeWith = {}): Promise<SandboxStatus> {
  assertSame(dir, asked, (await openSandbox(dir)).state.madeWith);
  const found = await startableSandbox(app, dir);
  const { logServers, metaStore, restate, zookeeper } = found.sandbox.state;
  const ids = (members: readonly { readonly id: string }[]) => members.map(({ id }) => id);
  // Start the metadata store first, because Restate nodes exit if it does not respond yet.
  await startMembers(found, ids([...metaStore.members, ...(zookeeper?.members ?? [])]));
  await startMembers(found, ids([...logServers, ...(restate === undefined ? [] : [restate.counters])]));
  return await sandboxStatus(found.sandbox);
}

/**
 * Rejects options that differ from those of the existing sandbox. A user who asks for 60 logs must not get an
 * old sandbox with one.
 */
function assertSame(dir: string, asked: MadeWith, made: MadeWith | undefined): void {
  const typed = (options: MadeWith) =>
    Object.entries(options).map(([name, value]) => `${name} ${value}`.trim());
  const known = typed(made ?? {});
  const other = typed(asked).filter((option) => !known.includes(option));
  if (other.length === 0) return;
  throw new DrError('E_EXISTS', {
    message:
      `${dir} already holds a different sandbox: it was ` +
      `${known.length === 0 ? '' : `made with ${known.join(' ')}, `}not made with ${other.join(' ')}. ` +
      'Nothing was started or changed.',
    hint:
      `\`vlog-dr sandbox up --dir ${shellText([dir])}\` starts the existing sandbox. ` +
      'For a different one, name a new directory.',
    context: { dir },
  });
}

async function designSandbox(app: App, request: UpRequest): Promise<SandboxState> {
  const ports = await freePorts(request.servers);
  return {
    schemaVersion: 1,
    name: 'sandbox',
    clusterId: app.random.uuid(),
    logServers: ports.map((port, index) => ({
      id: `s${index + 1}`,
      port,
      location: `local/z${(index % request.zones) + 1}/r${index + 1}`,
    })),
    metaStore: await METASTORES[request.metaStore].design(),
    ...(request.zookeeper && { zookeeper: { members: await designEnsemble('zk') } }),
    ...(request.repository === undefined ? {} : { repository: request.repository }),
    logs: Array.from({ length: request.logs }, (_, index) => String(index + 1)),
    ...(request.madeWith && { madeWith: { ...request.madeWith } }),
  };
}

async function assertEmpty(dir: string): Promise<void> {
  await makeDirectory(dir);
  if ((await readdir(dir)).length === 0) return;
  throw new DrError('E_EXISTS', {
    message: `${dir} is not empty and does not hold a sandbox. It was not touched.`,
    hint: 'Name a new directory.',
    context: { dir },
  });
}

/** The policy that a sandbox's clients apply to its loglets. */
interface SandboxPolicy {
  readonly durability: string;
  readonly nodesetSize: number;
  readonly minNodesetSize: number;
  readonly minZones: number;
  /** Whether a chain version must be in the repository before its loglet takes appends. */
  readonly snapshots: 'required' | 'best-effort' | 'off';
  /** Passed on to an S3 repository. */
  readonly s3?: { readonly endpoint?: string; readonly region?: string; readonly pathStyle?: boolean };
}

/**
 * On loopback, a connection to a dead process is refused immediately. Only a paused process makes a request
 * wait this long.
 */
const TIMEOUTS = { requestMs: 2_000, appendMs: 15_000, suspectMs: 1_500 } as const;

/** Returns the contents of `DIR/vlog-dr.yaml`, which every command accepts as `--config`. */
function sandboxConfig(state: SandboxState, policy: SandboxPolicy): string {
  const { s3, snapshots, ...loglets } = policy;
  const zones = [...new Set(state.logServers.map(({ location }) => zoneOf(location)))];
  return stringify({
    cluster: { name: state.name, id: state.clusterId },
    metaStore: configureMetaStore(state.metaStore, zones),
    logServers: state.logServers.map(({ id, port, location }) => ({ id, url: urlOf(port), location })),
    ...(state.zookeeper && { zookeeper: { url: ensembleUrl(state.zookeeper.members) } }),
    ...(state.repository === undefined
      ? {}
      : { repository: { url: state.repository, mode: snapshots, ...s3 } }),
    ...loglets,
    timeouts: TIMEOUTS,
    stateDir: 'state',
  });
}
