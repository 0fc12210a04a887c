import type { Cli, Command } from '../../cli/app.ts';
import { type Options } from '../../cli/options.ts';
import { type Chain, lastSegment } from '../../core/chain.ts';
import { describeDurability } from '../../core/durability.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { attempt, ignorePortError, isPortError, usageError } from '../../core/errors.ts';
import { incarnation, type ServerId, storeId } from '../../core/ids.ts';
import { isHosted } from '../../core/logletKinds.ts';
import { byName, logsText } from '../../core/logNames.ts';
import {
  byDomain,
  isLost,
  LEVELS,
  type Level,
  type Loss,
  minimalFatalLosses,
  type Placed,
} from '../../core/placement/losses.ts';
import {
  assessPlacement,
  grownTo,
  mergeFatal,
  type PlacedLogletReport,
  type PlaceReport,
  SHOWN_LEVELS,
} from '../../core/placement/members.ts';
import {
  isSegmentAtRisk,
  judgeLoglet,
  type PlacedLoglet,
  type PlacedServer,
  quorumAfter,
  type Tolerance,
  toleratedDataLoss,
  toleratedHostLoss,
  toleratedQuorumLoss,
} from '../../core/placement/tolerance.ts';
import { inflect, listOf } from '../../core/text.ts';
import type { Connection } from '../../engines/connection.ts';
import type { Clusters } from '../../engines/drivers.ts';
import { type Cluster, readRegisters } from '../../engines/native/cluster.ts';
import { askAll } from '../../log/askAll.ts';
import type { LogletPolicy } from '../../log/client/context.ts';
import { chooseNodeset } from '../../log/loglets/nodeset.ts';
import { placeText } from './text.ts';
import { findVoters } from './voters.ts';

/**
 * `place`: reports which losses the cluster survives with its current placement. Exits with 0 if it survives
 * all losses given by `--lose` and `tolerate`, and with 3 otherwise.
 */
export const placeCommand: Command<Cli & Clusters, 'place'> = async (app, _, options) => {
  const report = placeReport(await observePlacement(await app.connect(), options));
  app.out.result(report, () => placeText(report, app.out.isVerbose));
  return report.verdict === 'ok' ? EXIT.done : EXIT.attention;
};

async function observePlacement({ cluster, config }: Connection, options: Options<'place'>) {
  const { configured, voters, problems: uncounted } = await findVoters(config, cluster.metaStore);
  const locations = [...config.logServers, ...configured].flatMap(({ location }) => location ?? []);
  const growTo = options.count('growTo', 1);
  const members = growTo === undefined ? voters : grownTo(configured, growTo, locations);
  const { chains, problems } = await readChains(cluster);
  return {
    cluster: { id: cluster.clusterId, name: cluster.name },
    metaStore: { kind: cluster.metaStore.description.kind, members },
    universe: config.logServers,
    policy: cluster.policy,
    chains,
    problems: [...problems, ...(growTo === undefined ? uncounted : [])],
    asked: lossesIn(options, [...config.logServers, ...configured, ...members]),
    tolerance: config.tolerate,
  };
}

type PlaceInput = Awaited<ReturnType<typeof observePlacement>>;

interface KnownChain {
  readonly chain: Chain;
  readonly from: 'register' | 'snapshot';
}

/**
 * Reads the current chains, and changes nothing. If the MetaStore cannot supply them, they are taken from the
 * repository.
 */
export async function readChains(
  cluster: Cluster,
): Promise<{ readonly chains: readonly KnownChain[]; readonly problems: readonly string[] }> {
  const registers = await readAllRegisters(cluster);
  if (typeof registers !== 'string')
    return { chains: registers.map((chain) => ({ chain, from: 'register' })), problems: [] };
  const chains = await fromSnapshots(cluster);
  const instead =
    chains.length === 0 ? 'No log was checked' : 'The chains are taken from the newest snapshots';
  return {
    chains,
    problems: [`Cannot read the placement of the logs from the MetaStore: ${registers}. ${instead}.`],
  };
}

/**
 * Returns the chains, or the reason why they are unavailable. An empty MetaStore is either new or has lost
 * its data. The servers can tell which, because they remember whether they were ever given loglets.
 */
async function readAllRegisters({ metaStore, logServers }: Cluster): Promise<readonly Chain[] | string> {
  const chains = await attempt(() => readRegisters(metaStore));
  if (isPortError(chains)) return chains.message;
  if (chains.length > 0) return chains;
  const replies = await askAll(logServers, logServers.keys(), async (server) => ({
    ok: true,
    value: await server.status(),
  }));
  const isUsed = replies.some((reply) => reply.kind === 'yes' && reply.value.pledged > 0);
  return isUsed ? 'it holds no logs, although the servers have been given loglets' : chains;
}

async function fromSnapshots({ snapshots }: Cluster): Promise<KnownChain[]> {
  const known: KnownChain[] = [];
  await ignorePortError(async () => {
    for await (const logId of snapshots?.listLogs() ?? []) {
      const newest = await snapshots?.newest(logId);
      if (newest !== undefined && 'document' in newest)
        known.push({ chain: newest.document.chain, from: 'snapshot' });
    }
  });
  return known;
}

/** Parses `--lose zone=eu/a,eu/b --lose server=s1`. All the losses happen at the same time. */
function lossesIn(options: Options<'place'>, placed: readonly Placed[]): Loss[] {
  const names = new Map<Level, string[]>();
  for (const text of options.texts('lose')) {
    const [kind = '', list = ''] = text.split(/=(.*)/s);
    const level = LEVELS.find((one) => one === kind);
    if (level === undefined || list === '')
      throw usageError(`--lose takes ${LEVELS.join('|')}=NAME[,NAME…], not ${JSON.stringify(text)}.`);
    const found = list.split(',').map((name) => wholeName(level, name.trim(), placed));
    names.set(level, [...new Set([...(names.get(level) ?? []), ...found])]);
  }
  return [...names].map(([level, all]) => ({ level, names: all }));
}

/** Expands a short name such as `a` to `eu/a`, if it is unambiguous. */
function wholeName(level: Level, name: string, placed: readonly Placed[]): string {
  const known = [...byDomain(level, placed).keys()];
  if (known.includes(name)) return name;
  const meant = known.filter((one) => one.endsWith(`/${name}`));
  const [only] = meant;
  if (only !== undefined && meant.length === 1) return only;
  if (meant.length > 1)
    throw usageError(`--lose ${level}=${name} could be ${meant.join(' or ')}: use the full name.`);
  throw usageError(`There is no ${level} ${name}. Known: ${known.join(', ') || 'none'}.`);
}

type NotSurvived = PlaceReport['notSurvived'][number];
type Cost = NotSurvived['what'];
type About = Omit<Subject, 'loglet'>;

/** Determines which losses the cluster survives with its current placement. Pure. */
function placeReport(input: PlaceInput): PlaceReport {
  const { cluster, metaStore, universe, policy, chains, asked, tolerance } = input;
  const lost = new Set(universe.filter((server) => isLost(server, asked) === true).map(({ id }) => id));
  const isAsked = asked.length > 0;
  const fresh = newLoglet(policy, universe);
  const onEnsemble = chains.filter(({ chain }) => isHosted(lastSegment(chain)));
  const placed = chains
    .filter((known) => !onEnsemble.includes(known))
    .map(({ chain, from }) => ({ chain, from, loglet: logletOf(chain, universe) }));
  const subjects: Subject[] = placed.map(({ chain, loglet }) => ({
    of: `log ${chain.logId}`,
    logId: chain.logId,
    loglet,
  }));
  if (fresh !== undefined && subjects.length === 0) subjects.push({ of: 'a new loglet', loglet: fresh });
  const placeless = metaStore.members.filter(({ location }) => location === undefined).map(({ id }) => id);
  const notSurvived = [
    ...(isAsked ? findNotSurvived(input, subjects, lost) : []),
    ...(tolerance === undefined ? [] : notTolerated(input, subjects, tolerance)),
  ];
  return {
    cluster,
    asked,
    tolerate: tolerance ?? null,
    metaStore: {
      kind: metaStore.kind,
      ...assessPlacement(metaStore.members),
      quorum: isAsked ? quorumAfter(metaStore.members, asked) : null,
    },
    newLoglet: fresh === undefined ? null : describe(fresh, null, isAsked ? lost : undefined),
    logs: placed.map(({ chain, from, loglet }) => ({
      ...describe(loglet, lastSegment(chain).logletId, isAsked ? lost : undefined),
      logId: chain.logId,
      chainFrom: from,
      segmentsAtRisk: isAsked ? segmentsAtRisk(chain, lost) : [],
    })),
    notSurvived,
    problems: listOf(
      ...input.problems,
      placeless.length > 0 &&
        `No location is configured for MetaStore ${inflect(placeless.length, 'member')} ` +
          `${placeless.join(', ')}, so it is unknown how the loss of a zone or a region ` +
          `affects ${inflect(placeless.length, 'it', 'them')}.`,
      onEnsemble.length > 0 &&
        `The placement of ${logsText(onEnsemble.map(({ chain }) => chain.logId))} was not checked, ` +
          'because ZooKeeper places its own replicas.',
    ),
    verdict: notSurvived.length === 0 ? 'ok' : 'attention',
  };
}

interface Subject {
  readonly of: string;
  readonly logId?: string;
  readonly loglet: PlacedLoglet;
}

function logletOf(chain: Chain, universe: readonly PlacedServer[]): PlacedLoglet {
  const { nodeset, durability, sequencer } = lastSegment(chain);
  const { nextRules } = chain;
  const stripes = sequencer?.stripes?.map(({ serverId }) => serverId) ?? [];
  return {
    nodeset,
    durability,
    nextRules,
    universe,
    stripes,
    ...(sequencer && { sequencer: sequencer.serverId }),
  };
}

function newLoglet(policy: LogletPolicy, universe: readonly PlacedServer[]): PlacedLoglet | undefined {
  const candidates = universe.map(({ id, location }) => ({
    serverId: id,
    location,
    storeId: storeId(`a store of ${id}`),
    incarnation: incarnation(id),
  }));
  const { durability, nodesetSize: size, nextRules } = policy;
  const choice = chooseNodeset({ candidates, durability, firm: true, size, turn: 0 });
  if (choice.choice === 'none') return undefined;
  const { nodeset, sequencer } = choice;
  return { nodeset, durability, nextRules, universe, sequencer: sequencer.serverId };
}

function describe(
  loglet: PlacedLoglet,
  logletId: PlacedLogletReport['logletId'],
  lost: ReadonlySet<ServerId> | undefined,
): PlacedLogletReport {
  const { nodeset, durability, sequencer, universe } = loglet;
  const idsOf = (servers: readonly PlacedServer[]) => new Set(servers.map(({ id }) => id));
  // Sort by name, because the order of a nodeset differs from log to log and has no meaning here.
  const members = nodeset
    .map(({ serverId, location }) => ({ id: serverId, location }))
    .sort((a, b) => byName(a.id, b.id));
  const forData = SHOWN_LEVELS.map((level) =>
    minimalFatalLosses(level, members, (gone) => !judgeLoglet(loglet, idsOf(gone)).sealable),
  );
  const forAppends = SHOWN_LEVELS.map((level) =>
    minimalFatalLosses(level, universe, (gone) => judgeLoglet(loglet, idsOf(gone)).appends === 'stop'),
  );
  return {
    logletId,
    durability: describeDurability(durability),
    nodeset: nodeset.map(({ serverId, location }) => ({ serverId, location })),
    sequencer: sequencer ?? null,
    outcome: lost === undefined ? null : judgeLoglet(loglet, lost),
    fatalForData: mergeFatal(forData),
    fatalForAppends: mergeFatal(forAppends),
  };
}

/**
 * Returns the sealed, untrimmed segments that would lose every copy that their durability policy guarantees.
 */
function segmentsAtRisk(chain: Chain, lost: ReadonlySet<ServerId>) {
  return chain.segments.flatMap((segment) => {
    const { index, logletId, start, end } = segment;
    if (end === undefined || end <= chain.trimPoint || !isSegmentAtRisk(segment, lost)) return [];
    return [{ index, logletId, start, end }];
  });
}

function findNotSurvived(
  { metaStore, asked, chains }: PlaceInput,
  subjects: readonly Subject[],
  lost: ReadonlySet<ServerId>,
): NotSurvived[] {
  const failure = (about: About, what: Cost) => ({ ...about, what, losses: asked, tolerated: false });
  const quorum = quorumAfter(metaStore.members, asked);
  const risks = chains.filter(({ chain }) => segmentsAtRisk(chain, lost).length > 0);
  return listOf(
    quorum !== 'kept' && failure({ of: 'MetaStore' }, 'quorum'),
    ...subjects.flatMap(({ loglet, ...about }) => {
      const { sealable, appends } = judgeLoglet(loglet, lost);
      const isSafe = sealable && !risks.some(({ chain }) => chain.logId === about.logId);
      return listOf(!isSafe && failure(about, 'data'), appends === 'stop' && failure(about, 'appends'));
    }),
  );
}

function notTolerated(
  { metaStore }: PlaceInput,
  subjects: readonly Subject[],
  tolerance: Tolerance,
): NotSurvived[] {
  const failure = (about: About, what: Cost, losses: readonly Loss[] | undefined) =>
    losses === undefined
      ? []
      : [{ ...about, what, losses: losses.filter(({ names }) => names.length > 0), tolerated: true }];
  return [
    ...failure({ of: 'MetaStore' }, 'quorum', toleratedQuorumLoss(metaStore.members, tolerance)),
    ...subjects.flatMap(({ loglet, ...about }) => [
      ...failure(about, 'data', toleratedDataLoss(loglet, tolerance)),
      ...failure(about, 'appends', toleratedHostLoss(loglet, tolerance)),
    ]),
  ];
}
