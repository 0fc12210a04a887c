import type { App } from '../../commands/shared/app.ts';
import { attempt, isPortError } from '../../core/errors.ts';
import { type ServerId, serverId } from '../../core/ids.ts';
import type { Connection } from '../../engines/native/connection.ts';
import type { LogServer } from '../../log/logServer.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import { exists } from '../../system/durableFile.ts';
import { startEtcdMember } from './etcd.ts';
import { metaStoreDataOf, openSandbox, paths, requireMember, type Startable } from './layout.ts';
import { startProcess } from './processes.ts';
import { startZooKeeperMember } from './zookeeper.ts';

type Connector = Pick<App, 'connectTo' | 'clock'>;

/**
 * A sandbox with drivers for its members, created from its own configuration. The sandbox commands work on
 * this.
 */
export interface SandboxAccess extends Startable {
  readonly connection: Connection;
  readonly logServers: ReadonlyMap<ServerId, LogServer>;
  readonly metaStore: MetaStore;
}

/**
 * Starts a LogServer at its own address and waits until it responds. Formats a new store if the server has
 * none.
 */
export async function startLogServerMember(access: SandboxAccess, id: string): Promise<void> {
  const { sandbox, logServers } = access;
  const member = sandbox.state.logServers.find((one) => one.id === id);
  const server = logServers.get(serverId(id));
  if (member === undefined || server === undefined)
    throw new Error(`${id} is not a LogServer of this sandbox`);
  const dataDir = paths.logServerData(sandbox.dir, id);
  const format = (await exists(dataDir)) ? [] : ['--format'];
  await startProcess(access, id, {
    args: [
      ...['serve', 'logserver', '--data-dir', dataDir, '--server-id', id, '--location', member.location],
      ...['--cluster-id', sandbox.state.clusterId, '--port', String(member.port)],
      ...['--peers', paths.config(sandbox.dir), ...format],
    ],
    ready: () => answers(() => server.status()),
  });
}

/** Starts a MetaStore member at its own address and waits until it responds. */
export async function startMetaStoreMember(access: SandboxAccess, id: string): Promise<void> {
  const { sandbox, metaStore } = access;
  if (sandbox.state.metaStore.kind === 'etcd') return await startEtcdMember(access, id);
  if (sandbox.state.metaStore.kind === 'zookeeper')
    return await startZooKeeperMember(access, sandbox.state.metaStore.members, id);
  const member = sandbox.state.metaStore.members.find((one) => one.id === id);
  if (member === undefined) throw new Error(`${id} is not a MetaStore member of this sandbox`);
  await startProcess(access, id, {
    args: ['serve', 'metastore', '--dir', metaStoreDataOf(sandbox, id), '--port', String(member.port)],
    ready: () => answers(() => metaStore.list()),
  });
}

async function answers(ask: () => Promise<unknown>): Promise<boolean> {
  return !isPortError(await attempt(ask, 'unavailable', 'outcomeUnknown'));
}

/**
 * Opens a sandbox and connects to its members. It uses the sandbox's own configuration, even if the command
 * line names another.
 */
export async function accessSandbox(
  app: Connector,
  dir: string,
  request?: { readonly create: boolean },
): Promise<SandboxAccess> {
  const sandbox = await openSandbox(dir);
  const connection = await app.connectTo(paths.config(sandbox.dir), request);
  const { logServers, metaStore } = connection.cluster;
  const found: SandboxAccess = {
    sandbox,
    connection,
    logServers,
    metaStore,
    clock: app.clock,
    start: (id) => {
      const kind = requireMember(sandbox, id);
      if (kind === 'zookeeper')
        return startZooKeeperMember(found, sandbox.state.zookeeper?.members ?? [], id);
      return kind === 'logServer' ? startLogServerMember(found, id) : startMetaStoreMember(found, id);
    },
  };
  return found;
}

/** Opens a sandbox of any engine, for the commands that start members. */
export async function startableSandbox(app: Connector, dir: string): Promise<Startable> {
  const sandbox = await openSandbox(dir);
  if (sandbox.state.restate === undefined) return await accessSandbox(app, dir);
  const { restateSandbox } = await import('./restate/members.ts');
  return restateSandbox(sandbox, app.clock);
}
