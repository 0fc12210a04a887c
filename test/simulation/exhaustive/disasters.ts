import { draftRebuild } from '../../../src/commands/rebuild-metastore/native/draft.ts';
import type { Observation, ServerAnswer } from '../../../src/core/evidence.ts';
import {
  incarnation,
  type LogletId,
  logId,
  recoveryId,
  type ServerId,
  serverId,
  storeId,
} from '../../../src/core/ids.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import { listServers } from '../../../src/core/native/knownServers.ts';
import type { ServerStatus } from '../../../src/core/native/logletState.ts';
import { NO_CONSENT } from '../../../src/core/native/reconstruct/consent.ts';
import { type Reconstruction, reconstructLog } from '../../../src/core/native/reconstruct/reconstruct.ts';
import { isWarnedOf } from '../oracle/missingLog.ts';
import { findExcuse, findOmitted, type ProvenPlan } from '../oracle/provenLoss.ts';
import { CLUSTER, type Disk, has, LOG, type Servers, type State, ZONES } from './model.ts';

/** The operator's possible edits to the lost servers in the configuration. */
const EDITS = ['kept', 'moved to one zone', 'renamed', 'removed'] as const;

/** The MetaStore is lost. The servers in `struck` are all unreachable, or all have a new disk. */
interface Disaster {
  readonly struck: Servers;
  readonly hasNewDisks: boolean;
  readonly edit: (typeof EDITS)[number];
}

interface Proven extends ProvenPlan {
  assumptions?: readonly string[];
}

/** Beyond this size the cache is emptied, which bounds the memory of a long search. */
const CACHED_PLANS = 2_000_000;

const OTHER_LOG = logId('other');

/**
 * Rebuilds the log after every disaster that hides all copies of an acknowledged entry, and judges the proven
 * results. These are the disasters in which a rebuild must draw conclusions from absence.
 */
export class DisasterJudge {
  /** The number of pairs of a state and a disaster, and how many of them were proven. */
  verdicts = 0;
  proven = 0;
  readonly #hasEdits: boolean;
  /**
   * Many states look the same to a rebuild, so its results are cached by the contents of the disks that
   * answer.
   */
  readonly #plans = new Map<string, Proven | undefined>();
  readonly #numbers = new Map<string, number>();

  constructor(hasEdits: boolean) {
    this.#hasEdits = hasEdits;
  }

  /** Describes a disaster after which the rebuild is wrongly proven or overlooks a log, if there is one. */
  findWrongProof(state: State): string | undefined {
    const { disks, absent, truth } = state;
    if (this.#plans.size > CACHED_PLANS) this.#plans.clear();
    const contents = disks.map((disk) => this.#numberOf(disk));
    const homes = truth.entries.map(({ logletId }) => findHolders(disks, logletId));
    for (const disaster of listDisasters(state, this.#hasEdits)) {
      const { struck, hasNewDisks, edit } = disaster;
      if (homes.every((holders) => (holders & ~(struck | absent)) !== 0)) continue;
      const seen = disks.map(({ serverId, location }, at) =>
        has(struck, at) ? `${serverId} ${location}` : has(absent, at) ? '' : contents[at],
      );
      const key = `${hasNewDisks} ${edit} ${seen}`;
      if (!this.#plans.has(key)) {
        const observation = observe(state, disaster);
        const rebuilt = reconstructLog(observation, LOG, NO_CONSENT);
        // An overlooked log is most dangerous if nothing else in the plan asks for attention.
        const isQuiet = this.#hasEdits && (rebuilt.verdict === 'proven' || rebuilt.segments.length === 0);
        const overlooked = isQuiet ? findOverlookedLog(state, disaster, observation) : undefined;
        if (overlooked !== undefined) return `${describe(state, disaster)} ${overlooked}`;
        this.#plans.set(key, toProven(rebuilt));
      }
      const plan = this.#plans.get(key);
      this.verdicts += 1;
      if (plan === undefined) continue;
      this.proven += 1;
      const omitted = findOmitted(truth.entries, plan);
      if (omitted.length === 0) continue;
      const observation = observe(state, disaster);
      plan.assumptions ??= draft(observation).assumptions;
      const { assumptions } = plan;
      const entry = omitted.find(
        (one) => findExcuse(truth, one, { plan, assumptions, observation }) === undefined,
      );
      if (entry === undefined) continue;
      const chain = plan.segments.map(({ logletId }) => logletId).join(', ');
      return (
        `${describe(state, disaster)} ` +
        `The chain ${chain} is proven, but lacks position ${entry.position} of ${entry.logletId}.`
      );
    }
    return undefined;
  }

  #numberOf({ storeId, location, trim, loglets }: Disk): number {
    const copies = loglets.map(
      ({ descriptorDigest, localTail, tailAtSeal, knownCommitted, activatedAt, close }) =>
        `${descriptorDigest} ${localTail} ${tailAtSeal} ${knownCommitted} ${activatedAt} ${close?.end} ` +
        `${close?.lossAccepted} ${close?.successor.logletId} ${close?.successor.chainVersion} ` +
        `${close?.successor.nodeset.map((member) => member.storeId)}`,
    );
    const content = `${storeId} ${location} ${trim?.trimPoint} ${copies.join(';')}`;
    const number = this.#numbers.get(content) ?? this.#numbers.size;
    this.#numbers.set(content, number);
    return number;
  }
}

function findHolders(disks: readonly Disk[], logletId: LogletId): Servers {
  const holds = ({ loglets }: Disk) => loglets.some(({ descriptor }) => descriptor.logletId === logletId);
  return disks.reduce((holders, disk, at) => (holds(disk) ? holders + 2 ** at : holders), 0);
}

function* listDisasters({ disks, absent }: State, hasEdits: boolean): Iterable<Disaster> {
  yield { struck: 0, hasNewDisks: false, edit: 'kept' };
  for (let struck = 1; struck < 2 ** disks.length - 1; struck += 1) {
    if ((struck & absent) !== 0) continue;
    for (const edit of hasEdits ? EDITS : EDITS.slice(0, 1))
      for (const hasNewDisks of edit === 'removed' ? [false] : [false, true])
        yield { struck, hasNewDisks, edit };
  }
}

function describe({ disks }: State, { struck, hasNewDisks, edit }: Disaster): string {
  const lost = disks.flatMap(({ serverId }, at) => (has(struck, at) ? serverId : [])).join(', ');
  return (
    `The MetaStore is lost. ${hasNewDisks ? 'New disks' : 'Unreachable'}: ${lost || 'none'}. ` +
    `In the configuration, they are ${edit}.`
  );
}

/**
 * An earlier release may have created a second log on any one of the lost servers, under any policy. Such a
 * log leaves no trace on the other disks, so the plan must warn of it in every history.
 */
function findOverlookedLog({ disks }: State, { struck }: Disaster, seen: Observation): string | undefined {
  const plan = draft(seen);
  const host = disks.find(
    (disk, at) => has(struck, at) && !isWarnedOf(plan, { logId: OTHER_LOG, nodeset: [disk] }),
  );
  return host && `A second log on ${host.serverId} is missing without a warning.`;
}

function toProven({ verdict, segments, loss }: Reconstruction): Proven | undefined {
  if (verdict !== 'proven') return undefined;
  const bounds = segments.map(({ logletId, end }) => ({ logletId, ...(end !== undefined && { end }) }));
  return { segments: bounds, loss: { lost: loss.lost, possiblyLost: loss.possiblyLost } };
}

function draft(observation: Observation) {
  return draftRebuild({
    observation,
    clusterName: 'small',
    consent: NO_CONSENT,
    recoveryId: recoveryId('r'),
  });
}

function observe({ disks, absent }: State, { struck, hasNewDisks, edit }: Disaster): Observation {
  const locations = new Map<ServerId, string>();
  const answers = new Map<ServerId, ServerAnswer>();
  for (const [at, disk] of disks.entries()) {
    const isStruck = has(struck, at);
    if (has(absent, at) || (isStruck && edit === 'removed')) continue;
    const id = isStruck && edit === 'renamed' ? serverId(`${disk.serverId}n`) : disk.serverId;
    const location = isStruck && edit === 'moved to one zone' ? ZONES[0] : disk.location;
    const status: ServerStatus = {
      serverId: id,
      storeId: isStruck ? storeId(`${id}-new`) : disk.storeId,
      clusterId: CLUSTER,
      location,
      generation: FIRST_GENERATION,
      retired: false,
      pledged: 0,
      incarnation: incarnation('run'),
      software: 'model',
    };
    const trims = disk.trim ? [disk.trim] : [];
    locations.set(id, location);
    if (isStruck)
      answers.set(id, hasNewDisks ? { kind: 'unadmitted', status } : { kind: 'silent', detail: '' });
    else
      answers.set(id, {
        kind: 'answered',
        status,
        offline: false,
        trims,
        loglets: disk.loglets,
        damaged: [],
      });
  }
  const servers = listServers({ servers: new Set(locations.keys()), locations }, answers, []);
  return { clusterId: CLUSTER, servers, chains: [], rejected: [], registers: [], registerReadable: true };
}
