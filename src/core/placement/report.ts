import { describeDurability } from '../durability.ts';
import type { ServerId } from '../ids.ts';
import { type Chain, lastSegment } from '../native/chain.ts';
import { isHosted } from '../native/logletKinds.ts';
import { byName, inflect, listOf, logsText } from '../text.ts';
import { isLost, type Loss, minimalFatalLosses } from './losses.ts';
import {
  assessPlacement,
  mergeFatal,
  type PlacedLogletReport,
  type PlacedMember,
  type PlaceReport,
  SHOWN_LEVELS,
} from './members.ts';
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
} from './tolerance.ts';

export interface KnownChain {
  readonly chain: Chain;
  readonly from: 'register' | 'snapshot';
}

export interface PlaceInput {
  readonly cluster: PlaceReport['cluster'];
  readonly metaStore: {
    readonly kind: PlaceReport['metaStore']['kind'];
    readonly members: readonly PlacedMember[];
  };
  readonly universe: readonly PlacedServer[];
  /** The loglet that the policy would create now, if it allows one. */
  readonly fresh: PlacedLoglet | undefined;
  readonly chains: readonly KnownChain[];
  readonly problems: readonly string[];
  readonly asked: PlaceReport['asked'];
  readonly tolerance: Tolerance | undefined;
}

export type NotSurvived = PlaceReport['notSurvived'][number];

type Cost = NotSurvived['what'];

type About = Omit<Subject, 'loglet'>;

/** Determines which losses the cluster survives with its current placement. Pure. */
export function placeReport(input: PlaceInput): PlaceReport {
  const { cluster, metaStore, universe, fresh, chains, asked, tolerance } = input;
  const lost = new Set(universe.filter((server) => isLost(server, asked) === true).map(({ id }) => id));
  const isAsked = asked.length > 0;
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
