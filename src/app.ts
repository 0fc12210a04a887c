import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Typed } from './cli/app.ts';
import { credentialsIn, loadAnyConfig, loadConfig } from './cli/configFile.ts';
import { createOutput, lineReporter, spinnerReporter } from './cli/terminal/output.ts';
import { type Asker, createPrompter, plainAsker } from './cli/terminal/prompter.ts';
import { escapeControls, isCi, openTerminal, type ProcessIo, wantsMotion } from './cli/terminal/terminal.ts';
import { sayingPasteable } from './cli/typed.ts';
import { filesAt, isThere, openDataDir, readGiven, readGivenJson, readInventory } from './cli/userFiles.ts';
import type { App } from './commands/shared/app.ts';
import { openPlanTarget } from './commands/shared/planTarget.ts';
import { COMMAND_TABLE } from './commandTable.ts';
import type { AnyConfig, Config, RestateConfig } from './config/config.ts';
import { nativeOnly } from './config/parse.ts';
import { omitUndefined } from './core/compare.ts';
import { refusal } from './core/errors.ts';
import { parseDuration } from './core/quantities.ts';
import { openRepositoryAt } from './engines/common/openRepository.ts';
import type { MetaStoreAdmin } from './engines/metastore/admin.ts';
import { readMemberList } from './engines/metastore/memberList/read.ts';
import { connect, openMetaStoreAt } from './engines/native/connect.ts';
import { registerKeep } from './engines/restate/registers/keep.ts';
import { playbooksDir, RunsDirectory } from './runs/directory.ts';
import {
  formatStore,
  openLogServerAt,
  ping,
  proveWritable,
  serveLogServer,
  serveMetaStore,
  serveMetrics,
} from './serve.ts';
import { createNewFile, replaceFileAt } from './system/files.ts';
import { describeUnusualStdin } from './system/input.ts';
import { BIN, startWatchdog, systemClock, systemRandom } from './system/machine.ts';
import { packagePath } from './system/packageFiles.ts';
import type { Reporter } from './system/ports.ts';
import { createSocketDirectory } from './system/socketDirectory.ts';
import { createSpool } from './system/spool.ts';
import { runSubprocess } from './system/subprocess.ts';

type Values = Readonly<Record<string, unknown>>;

/**
 * Builds the dependencies that a command receives. `cleanUp` closes everything that was opened, in reverse
 * order.
 */
export async function createApp(
  values: Values,
  { version, typed }: { readonly version: string; readonly typed: Typed },
  io: ProcessIo,
): Promise<{ app: App; cleanUp: () => Promise<void> }> {
  const cleanUps: (() => Promise<void>)[] = [];
  const defer: App['defer'] = (cleanUp) => {
    cleanUps.push(cleanUp);
  };
  const opened = <T extends { close(): Promise<void> }>(one: T): T => {
    defer(() => one.close());
    return one;
  };
  const context = await createContext(values, typed, io);
  const log = (line: string) => void io.stderr.write(`${escapeControls(line, { hasColour: false })}\n`);
  const admins = new WeakMap<AnyConfig, MetaStoreAdmin>();
  let config: Promise<AnyConfig> | undefined;
  const loadAny = () => {
    config ??= loadAnyConfig(values, io.env, io.cwd);
    return config;
  };
  const loadOnce = async () => nativeOnly(await loadAny());
  const connected = <T>({ connection, disconnect }: { connection: T; disconnect(): Promise<void> }): T => {
    defer(disconnect);
    return connection;
  };
  const interrupt = io.signal;
  const connectWith = async (loaded: Config, create = false, isRestore = false) =>
    connected(await connect(loaded, { ...context, version, create, isRestore, interrupt }));
  const connectRestateWith = async (loaded: AnyConfig, create = false, isRestore = false) => {
    const { connectRestate } = await import('./engines/restate/connect.ts');
    return connected(
      await connectRestate(restateOnly(loaded), { ...context, version, create, isRestore, interrupt }),
    );
  };
  const throwAwayDirectory = async () => {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-restore-'));
    defer(() => rm(dir, { recursive: true, force: true }));
    return dir;
  };
  const app: App = {
    ...context,
    version,
    commandTable: COMMAND_TABLE,
    signal: io.signal,
    givenCredentials: omitUndefined(credentialsIn(values, io.env)),
    config: loadOnce,
    anyConfig: loadAny,
    connectAny: async (request) => {
      const loaded = await loadAny();
      return loaded.driver === 'native'
        ? await connectWith(loaded, request?.create, request?.isRestore)
        : await connectRestateWith(loaded, request?.create, request?.isRestore);
    },
    reconnect: async (loaded) => {
      const options = { ...context, version, create: false, interrupt };
      if (loaded.driver === 'native') return await connect(loaded, options);
      return await (await import('./engines/restate/connect.ts')).connectRestate(loaded, options);
    },
    connectRestateTo: async (file, request) =>
      await connectRestateWith(await loadAnyConfig({ config: file }, {}, io.cwd), request?.create),
    openRestate: async (address, route) => {
      const { restateClusterAt } = await import('./engines/restate/connect.ts');
      return opened(restateClusterAt(address, readRequestTimeout(values), route));
    },
    openKubernetes: async (request) => {
      const { discover } = await import('./engines/restate/nodes/discoverPods.ts');
      const { GrpcRestateCluster } = await import('./engines/restate/restateCluster.ts');
      const discovery = opened(await discover(request, { ...context, interrupt }));
      const { addresses, resolve } = discovery;
      const requestTimeoutMs = readRequestTimeout(values);
      return { discovery, cluster: opened(new GrpcRestateCluster({ addresses, resolve, requestTimeoutMs })) };
    },
    connectClient: async ({ create } = { create: false }) =>
      connected(
        await connect(await loadOnce(), {
          ...context,
          version,
          create,
          interrupt,
          isClient: true,
          opensBucketLater: !create,
        }),
      ),
    connect: async (request) => await connectWith(await loadOnce(), request?.create),
    connectWith: (loaded) => connectWith(loaded),
    connectTo: async (file, request) =>
      await connectWith(await loadConfig({ config: file }, {}, io.cwd), request?.create),
    openRepository: async (request) => opened(await openRepositoryAt(request, false, context.reporter)),
    openMetaStore: async (address, loaded) => opened(await openMetaStoreAt(address, loaded, io.cwd)),
    openThrowAwayMetaStore: async (loaded) =>
      opened(await openMetaStoreAt(await throwAwayDirectory(), loaded, io.cwd)),
    openThrowAwayLogServer: async (clusterId) => {
      const serverId = 'throw-away';
      const store = { dataDir: await throwAwayDirectory(), serverId, clusterId, format: true };
      const socket = join(opened(await createSocketDirectory()).path, 'logserver.sock');
      const place = { location: 'local/throw-away/1', host: '127.0.0.1', port: 0, socket };
      // This server is deleted when the command ends, so it needs no audit log.
      const quiet = { ...context, version, log: () => {} };
      const { url, stop } = await serveLogServer({ ...store, ...place }, quiet);
      defer(stop);
      const server = await openLogServerAt(url, {}, serverId);
      defer(() => server.disconnect());
      return { server, url };
    },
    openThrowAwayRestate: async (clusterName) => {
      const { startThrowAwayRestate } = await import('./engines/restate/nodes/throwAway.ts');
      const { restateClusterAt } = await import('./engines/restate/connect.ts');
      return await startThrowAwayRestate({
        dir: await throwAwayDirectory(),
        clusterName,
        clock: context.clock,
        connect: restateClusterAt,
        defer,
      });
    },
    openSpool: (options) => opened(createSpool(options)),
    readMemberList,
    openMetaStoreAdmin: async (loaded) => {
      const { openMetaStoreAdmin } = await import('./engines/metastore/openAdmin.ts');
      // Planning and applying share the admin, so that hosts and survivors are not examined twice.
      const admin = admins.get(loaded) ?? opened(await openMetaStoreAdmin(loaded, { ...context, interrupt }));
      admins.set(loaded, admin);
      return admin;
    },
    openRegisterStoreAdmin: async (loaded) => {
      const { metaStore } = loaded;
      if (metaStore.kind !== 'etcd') return undefined;
      const { openRegisterStoreAdmin } = await import('./engines/metastore/openAdmin.ts');
      return opened(await openRegisterStoreAdmin(loaded, metaStore, { ...context, interrupt }));
    },
    openLogServer: async (url) => {
      const server = await openLogServerAt(url, app.givenCredentials);
      defer(() => server.disconnect());
      return server;
    },
    clocks: async (loaded) => {
      const { readClocks } = await import('./engines/common/clocks.ts');
      return await readClocks(loaded, context.clock);
    },
    certificates: async (loaded) =>
      (await import('./engines/common/certificates.ts')).readCertificates(loaded),
    proveWritable,
    readInventory: (dataDir) => readInventory(resolve(io.cwd, dataDir)),
    openDataDir: async (dataDir) => {
      const { close, ...server } = await openDataDir(resolve(io.cwd, dataDir));
      defer(close);
      return server;
    },
    absolute: (path) => resolve(io.cwd, path),
    filesAt: (path) => filesAt(resolve(io.cwd, path)),
    registerKeep: ({ stateDir, driver, cluster: { name } }) =>
      registerKeep({ stateDir, owner: { engine: driver, name, writtenBy: `vlog-dr ${version}` } }),
    runs: (config) => new RunsDirectory({ ...context, config, of: 'commands', stateDir: config.stateDir }),
    planTarget: (connection) => openPlanTarget(app, connection, app.runs(connection.config)),
    playbookRuns: (config) =>
      new RunsDirectory({
        ...context,
        config,
        of: 'playbooks',
        stateDir: playbooksDir(config.stateDir),
      }),
    shippedPlaybooks: packagePath('playbooks'),
    within: async (innerValues, difference, { alone = false } = {}) => {
      const innerIo = alone ? { ...io, env: withoutOurs(io.env) } : io;
      const inner = await createApp(innerValues, { version, typed }, innerIo);
      defer(inner.cleanUp);
      return { app: { ...inner.app, ...difference }, cleanUp: inner.cleanUp };
    },
    exists: (path) => isThere(resolve(io.cwd, path)),
    readText: (file, limit) => readGiven(resolve(io.cwd, file), limit),
    readJsonText: (file) => readGivenJson(resolve(io.cwd, file)),
    writeNewText: (file, text) => createNewFile(resolve(io.cwd, file), text),
    writeLines: (file, lines) => replaceFileAt(resolve(io.cwd, file), lines, 'creator'),
    formatStore: (store) => formatStore(store, context.reporter),
    serveLogServer: (launch) => serveLogServer(launch, { ...context, version, log }),
    serveMetaStore: (launch) => serveMetaStore(launch, { ...context, log }),
    serveMetrics,
    ping,
    startWatchdog: (command) => startWatchdog(command, io.env),
    runSelf: (command, signal) =>
      runSubprocess({ program: process.execPath, args: [BIN, ...command], cwd: io.cwd, env: io.env, signal }),
    runShell: (command, env, signal) => {
      const inherited = Object.entries(withoutOurs(io.env)).filter(([name]) => !name.startsWith('RESTATE'));
      return runSubprocess({
        program: '/bin/sh',
        args: ['-c', command],
        cwd: io.cwd,
        env: { ...Object.fromEntries(inherited), ...env },
        signal,
        onOutput: (text) => void io.stderr.write(text),
      });
    },
    defer,
  };
  const cleanUp = async () => {
    const undone = [];
    // A failed clean-up must not skip the remaining ones, because one of them may have to stop a process.
    for (const undo of cleanUps.splice(0).reverse()) undone.push(...(await Promise.allSettled([undo()])));
    const failed = undone.find((one) => one.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  };
  return { app, cleanUp };
}

function withoutOurs(env: ProcessIo['env']): ProcessIo['env'] {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('VLOG_DR_')));
}

function restateOnly(config: AnyConfig): RestateConfig {
  if (config.driver === 'restate') return config;
  throw refusal('E_CONFIG', { message: `${config.file} describes a native cluster, not a Restate cluster.` });
}

const REQUEST_TIMEOUT_MS = 5_000;

/** Reads the timeout from the flags alone, for use before a configuration exists. */
function readRequestTimeout({ requestTimeout }: Values): number {
  if (typeof requestTimeout !== 'string') return REQUEST_TIMEOUT_MS;
  return (parseDuration(requestTimeout, 1) ?? Number(requestTimeout)) || REQUEST_TIMEOUT_MS;
}

async function createContext(
  values: Values,
  typed: Typed,
  io: ProcessIo,
): Promise<Pick<App, 'flags' | 'out' | 'reporter' | 'prompter' | 'clock' | 'random' | 'stdin'>> {
  const isJson = values.json === true;
  const interactive = io.stdin.isTTY === true && values.input !== false && !isCi(io.env);
  return {
    flags: { json: isJson, yes: values.yes === true },
    ...sayingPasteable(
      {
        out: createOutput(io.stdout, openTerminal(io.stdout, io.env), {
          isJson,
          isVerbose: values.verbose === true,
        }),
        reporter: await createReporter(io),
        prompter: createPrompter({
          interactive,
          asker: () => askerFor(io),
        }),
      },
      typed,
    ),
    clock: systemClock,
    random: systemRandom(),
    stdin: { kind: describeUnusualStdin(io.stdin), chunks: io.stdin },
  };
}

/** Uses interactive prompts if the terminal supports them, and numbered lines otherwise. */
async function askerFor({ stdin, stderr, env }: ProcessIo): Promise<Asker> {
  const io = { input: stdin, output: stderr, terminal: openTerminal(stderr, env) };
  if (env.TERM === 'dumb' || !io.terminal.isTerminal) return plainAsker(io);
  return await (await import('./cli/terminal/inquirer.ts')).inquirerAsker(io);
}

async function createReporter(io: ProcessIo): Promise<Reporter> {
  const terminal = openTerminal(io.stderr, io.env);
  // At a width of 0, ora would never finish erasing its previous frame.
  if (!wantsMotion(terminal.isTerminal, io.env) || io.stderr.columns === 0) return lineReporter(terminal);
  const { default: ora } = await import('ora');
  return spinnerReporter(terminal, (text) => ora({ text, stream: io.stderr as NodeJS.WriteStream }));
}
