import { relative } from 'node:path';
import type { Command, Output } from '../../cli/app.ts';
import type { Declaring } from '../../cli/declarations.ts';
import { type Options, parseLogId, toFlag } from '../../cli/options.ts';
import type { App } from '../../commands/shared/app.ts';
import { shellText } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import { inflect, logsText, plural } from '../../core/text.ts';
import { openLog } from '../../engines/native/connection.ts';
import { copyMetaStore, corruptEntries, restoreCopy, serveCopy, strandLog } from './disasters.ts';
import { openSandbox, paths, requireMember, type Sandbox, serversOfZone } from './layout.ts';
import { runLoad } from './load.ts';
import { accessSandbox, type SandboxAccess, startableSandbox } from './members.ts';
import type { LoadSummary, MemberStatus, SandboxStatus, VerbResult } from './results.ts';
import { type MadeWith, type UpRequest, upSandbox } from './up.ts';
import {
  killMembers,
  loseMetaStore,
  pauseMembers,
  resumeMembers,
  sandboxStatus,
  startMembers,
  stopSandbox,
  wipeMembers,
} from './verbs.ts';

/** `sandbox kill|pause|resume|wipe ID…`, or `--zone Z` */
export const kill = toMembers(killMembers);
export const pause = toMembers(pauseMembers);
export const resume = toMembers(resumeMembers);
export const wipe = toMembers(wipeMembers);

function toMembers(act: typeof killMembers): Command<App, Declaring<'zone'>> {
  return async (app, ids, options) => {
    const sandbox = await openSandbox(options.required('dir'));
    return told(app, await act(sandbox, membersIn(sandbox, ids, options), app.clock));
  };
}

/** `sandbox start ID…`, or `--zone Z` */
export const start: Command<App, 'sandbox start'> = async (app, ids, options) => {
  const access = await startableSandbox(app, options.required('dir'));
  return told(app, await startMembers(access, membersIn(access.sandbox, ids, options)));
};

/** `sandbox replace ID NEW` */
export const replace: Command<App, 'sandbox replace'> = async (app, [lost = '', id = ''], options) => {
  const { replaceNode } = await import('./restate/lostDisks.ts');
  return told(app, await replaceNode(app, options.required('dir'), [lost, id]));
};

export const down: Command<App, 'sandbox down'> = async (app, _, options) => {
  const sandbox = await openSandbox(options.required('dir'));
  return told(app, await stopSandbox(sandbox, { clock: app.clock, deleteData: options.flag('delete') }));
};

/** Returns the members that were named by id, plus all LogServers of the zone in `--zone`. */
function membersIn(
  sandbox: Sandbox,
  ids: readonly string[],
  options: Options<Declaring<'zone'>>,
): readonly string[] {
  const zone = options.text('zone');
  if (zone === undefined && ids.length === 0)
    throw usageError('Which members? Give their ids, or `--zone ZONE`.');
  // Remove duplicates, so that a member that was named twice is not started twice.
  return [...new Set([...ids, ...(zone === undefined ? [] : serversOfZone(sandbox, zone))])];
}

function told(app: App, result: VerbResult): ExitCode {
  app.out.result(result, () =>
    result.members
      .map(({ id, was, state }) => (was === state ? `${id}: already ${state}` : `${id}: ${was} → ${state}`))
      .join('\n'),
  );
  return EXIT.done;
}

export const status: Command<App, 'sandbox status'> = async (app, _, options) => {
  const found = await sandboxStatus(await openSandbox(options.required('dir')));
  app.out.result(found, () => sandboxText(app.out, found));
  return EXIT.done;
};

function sandboxText(out: Output, found: SandboxStatus): string {
  const row = (kind: string) => (member: MemberStatus) => [
    member.id,
    kind,
    member.state,
    member.url,
    member.pid === null ? '' : String(member.pid),
    relative(found.dir, member.dataDir),
  ];
  return [
    out.table(
      ['id', 'what', 'state', 'address', 'pid', 'data'],
      [
        ...found.logServers.map(row('LogServer')),
        ...found.metaStore.members.map(row('MetaStore')),
        ...(found.zookeeper?.members.map(row('ZooKeeper')) ?? []),
      ],
    ),
    `${found.logs.length === 0 ? 'no logs' : logsText(found.logs)}` +
      `${found.repository === null ? '' : `, repository ${found.repository}`}`,
    `Next: \`vlog-dr assess --config ${shellText([found.config])}\``,
  ].join('\n');
}

export const corrupt: Command<App, 'sandbox corrupt'> = async (app, [server = ''], options) => {
  const access = await accessSandbox(app, options.required('dir'));
  if (requireMember(access.sandbox, server) !== 'logServer')
    throw usageError(`${server} is not a LogServer.`);
  const logId = parseLogId(options.text('log') ?? '1');
  const entries = options.count('entries', 1) ?? 1;
  const result = await corruptEntries(access, { server, logId, entries });
  const { positions } = result;
  app.out.result(
    result,
    () =>
      `${plural(positions.length, 'entry')} of log ${logId} ${inflect(positions.length, 'is', 'are')} damaged on ${server}, ` +
      `the first at ${positions[0]}. The server was restarted, and has not detected the damage. ` +
      '`vlog-dr verify` finds it.',
  );
  return EXIT.done;
};

export const strand: Command<App, 'sandbox strand'> = async (app, _, options) => {
  const { connection, sandbox } = await accessSandbox(app, options.required('dir'));
  const logId = parseLogId(options.text('log') ?? '1');
  const result = await strandLog(connection, logId);
  app.out.result(
    { dir: sandbox.dir, ...result },
    () =>
      `Log ${logId}: loglet ${result.sealed} is sealed, ` +
      `and its successor ${result.orphan} was not installed, as if the reconfiguring client had crashed.`,
  );
  return EXIT.done;
};

export const copy: Command<App, 'sandbox copy-metastore'> = async (app, _, options) => {
  const access = await accessSandbox(app, options.required('dir'));
  const copied = await copyMetaStore(access);
  const result = options.flag('serve') ? await serveCopy(access) : copied;
  app.out.result(result, () =>
    result.config === undefined
      ? `The current registers were copied to ${result.copy}.`
      : `A second control plane answers at ${result.url}. To use it, pass \`--config ${shellText([result.config])}\`.`,
  );
  return EXIT.done;
};

/** `sandbox lose-metastore`: empties the MetaStore, or reverts it to its saved copy. */
export const lose: Command<App, 'sandbox lose-metastore'> = async (app, _, options) => {
  const dir = options.required('dir');
  if (options.flag('restoreCopy')) return restored(app, await accessSandbox(app, dir));
  const access = await startableSandbox(app, dir);
  const request = { stayDown: options.flag('stayDown'), keep: options.count('keep') ?? 0 };
  const isRestate = access.sandbox.state.restate !== undefined;
  const empty = isRestate ? (await import('./restate/lostDisks.ts')).loseMetadata : loseMetaStore;
  const result = await empty(access, request);
  app.out.result(result, () => {
    const fresh =
      result.startedEmpty.length > 0
        ? ' Empty members were started at the same addresses.'
        : ' No member is running.';
    const retained = result.kept.length > 0 ? ` ${result.kept.join(', ')} went on.` : fresh;
    return `${result.lost.join(', ') || 'Nothing'} lost, data deleted.${retained}`;
  });
  return EXIT.done;
};

async function restored(app: App, access: SandboxAccess): Promise<ExitCode> {
  await restoreCopy(access);
  const { dir, state } = access.sandbox;
  const lost = state.metaStore.members.map((member) => member.id);
  app.out.result(
    { dir, lost, kept: [], startedEmpty: [] },
    () => 'The MetaStore was restored from its old copy.',
  );
  return EXIT.done;
}

/** `sandbox up --dir DIR` */
export const sandboxUpCommand: Command<App, 'sandbox up'> = async (app, _, options) => {
  const isRestate = options.oneOf('driver', ['native', 'restate']) === 'restate';
  const status = await (isRestate ? upRestate(app, options) : upSandbox(app, parseRequest(options)));
  app.out.result(status, () => sandboxText(app.out, status));
  return EXIT.done;
};

/** The options that determine the shape of a sandbox. */
const SHAPE = [
  'driver',
  'servers',
  'zones',
  'logs',
  'durability',
  'nodesetSize',
  'minNodesetSize',
  'metastore',
  'metadataNodes',
  'repo',
  'repoMode',
  'repoEndpoint',
  'repoRegion',
] as const;

function madeWith(options: Options<'sandbox up'>): MadeWith {
  const typed = SHAPE.map((name) => [toFlag(name), options.text(name)] as const);
  if (options.flag('zookeeper')) typed.push(['--zookeeper', '']);
  return Object.fromEntries(typed.flatMap(([flag, value]) => (value === undefined ? [] : [[flag, value]])));
}

async function upRestate(app: App, options: Options<'sandbox up'>): Promise<SandboxStatus> {
  const { upRestateSandbox } = await import('./restate/up.ts');
  const repository = options.text('repo');
  const nodes = options.count('servers', 1) ?? 3;
  if (nodes === 2)
    throw usageError('Two Restate nodes cannot survive the loss of either. Use one node, or at least three.');
  const metaStore = options.oneOf('metastore', ['builtin', 'etcd']) ?? ('builtin' as const);
  const metadataNodes = options.count('metadataNodes', 1) ?? 0;
  if (metadataNodes > 0 && metaStore === 'etcd')
    throw usageError(
      '--metadata-nodes applies only to Restate’s built-in store, and cannot be used with etcd.',
    );
  options.refuse(
    ['zones', 'durability', 'nodesetSize', 'minNodesetSize', 'repoMode', 'zookeeper'],
    'applies only to native clusters',
  );
  return await upRestateSandbox(app, {
    dir: options.required('dir'),
    madeWith: madeWith(options),
    nodes,
    metaStore,
    metadataNodes,
    partitions: options.count('logs', 1) ?? 2,
    ...(repository === undefined ? {} : { repository }),
    ...parseS3(options),
  });
}

function parseS3(options: Options<'sandbox up'>): Pick<UpRequest['policy'], 's3'> {
  const endpoint = options.text('repoEndpoint');
  const region = options.text('repoRegion');
  if (endpoint === undefined && region === undefined) return {};
  return {
    s3: { ...(endpoint !== undefined && { endpoint, pathStyle: true }), ...omitUndefined({ region }) },
  };
}

function parseRequest(options: Options<'sandbox up'>): UpRequest {
  const servers = options.count('servers', 1) ?? 5;
  const zones = options.count('zones', 1) ?? 1;
  if (zones > servers) throw usageError(`${zones} zones need at least as many servers, not ${servers}.`);
  const nodesetSize = options.count('nodesetSize', 1) ?? Math.min(3, servers);
  options.refuse(['metadataNodes'], 'applies only to Restate clusters');
  const repository = options.text('repo');
  return {
    dir: options.required('dir'),
    madeWith: madeWith(options),
    servers,
    zones,
    logs: options.count('logs') ?? 1,
    // Here `--metastore` is the kind of store. In other commands it is an address.
    metaStore: options.oneOf('metastore', ['file', 'etcd', 'zookeeper']) ?? ('file' as const),
    zookeeper: options.flag('zookeeper'),
    ...(repository === undefined ? {} : { repository }),
    policy: {
      durability: options.text('durability') ?? 'all',
      nodesetSize,
      // The default tolerates the loss of any minority of the servers: the majority can host a successor
      // loglet, and the minority cannot.
      minNodesetSize:
        options.count('minNodesetSize', 1) ?? Math.min(nodesetSize, Math.floor(servers / 2) + 1),
      minZones: 0,
      snapshots: options.oneOf('repoMode', ['required', 'best-effort', 'off']) ?? ('best-effort' as const),
      ...parseS3(options),
    },
  };
}

/**
 * `sandbox load`: appends entries and records the acknowledged ones. It stops cleanly when it is interrupted.
 */
export const sandboxLoadCommand: Command<App, 'sandbox load'> = async (app, _, options) => {
  const opened = await openSandbox(options.required('dir'));
  if (opened.state.restate !== undefined) {
    options.refuse(['log', 'size', 'reconfigureEvery'], 'applies only to native sandboxes');
    const { loadRestate } = await import('./restate/loadCommand.ts');
    return await loadRestate(app, opened, options);
  }
  if (options.flag('bank')) throw usageError('--bank applies only to Restate sandboxes.');
  const { sandbox, connection } = await accessSandbox(app, options.required('dir'));
  const name = parseLogId(options.text('log') ?? '1');
  if (!sandbox.state.logs.includes(name)) {
    throw new DrError('E_UNKNOWN_LOG', {
      message: `The sandbox has no log ${name}; it has ${sandbox.state.logs.join(', ')}. Nothing was done.`,
    });
  }
  const every = options.count('reconfigureEvery', 1);
  const summary = await runLoad({
    logId: name,
    log: openLog(connection, name),
    ...(options.flag('forever') ? {} : { entries: options.count('entries', 1) ?? 1_000 }),
    sizeBytes: options.size('size') ?? 100,
    ...(every === undefined ? {} : { reconfigureEvery: every }),
    ackedFile: paths.acked(sandbox.dir),
    loadId: app.random.ulid(),
    clock: app.clock,
    reporter: app.reporter,
    signal: app.signal,
  });
  app.out.result({ dir: sandbox.dir, ...summary }, () => summaryText(summary));
  if (summary.acknowledged === summary.entries) return EXIT.done;
  return summary.acknowledged === 0 ? EXIT.unreachable : EXIT.attention;
};

function summaryText(summary: LoadSummary): string {
  const { acknowledged, entries, failed, unknown, reconfigurations, first, last } = summary;
  const where = first === null || last === null ? '' : ` at ${first}–${last}`;
  return [
    `${acknowledged} of ${plural(entries, 'entry')} of log ${summary.logId} acknowledged${where}, ` +
      `in ${(summary.elapsedMs / 1000).toFixed(1)} s.`,
    `${failed} certainly not in the log, ${unknown} unknown, ${plural(reconfigurations, 'reconfiguration')}.`,
    `Next: \`vlog-dr verify --acked ${shellText([summary.ackedFile])}\``,
  ].join('\n');
}
