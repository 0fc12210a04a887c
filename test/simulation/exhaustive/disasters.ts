import type { Observation, ObservedServer } from '../../../src/core/evidence.ts';
import { FIRST_GENERATION } from '../../../src/core/generation.ts';
import { incarnation, type LogletId, recoveryId, storeId } from '../../../src/core/ids.ts';
import type { ServerStatus } from '../../../src/core/logletState.ts';
import { NO_CONSENT } from '../../../src/core/reconstruct/consent.ts';
import { reconstructLog } from '../../../src/core/reconstruct/reconstruct.ts';
import { draftRebuild } from '../../../src/verbs/rebuild-metastore/native/plan.ts';
import { findExcuse, findOmitted, type ProvenPlan } from '../oracle/provenLoss.ts';
import { CLUSTER, type Disk, has, LOG, type Servers, type State } from './model.ts';

/** The MetaStore is lost. The servers in `struck` are all unreachable, or all have a new disk. */
interface Disaster {
  readonly struck: Servers;
  readonly hasNewDisks: boolean;
}

interface Proven extends ProvenPlan {
  assumptions?: readonly string[];
}

/** Beyond this size the cache is emptied, which bounds the memory of a long search. */
const CACHED_PLANS = 2_000_000;

/**
 * Rebuilds the log after every disaster that hides all copies of an acknowledged entry, and judges the proven
 * results. These are the disasters in which a rebuild must draw conclusions from absence.
 */
export class DisasterJudge {
  /** The number of pairs of a state and a disaster, and how many of them were proven. */
  verdicts = 0;
  proven = 0;
  /**
   * Many states look the same to a rebuild, so its results are cached by the contents of the disks that
   * answer.
   */
  readonly #plans = new Map<string, Proven | undefined>();
  readonly #numbers = new Map<string, number>();

  /** Describes a disaster after which the rebuild is wrongly proven, if there is one. */
  findWrongProof({ disks, truth }: State): string | undefined {
    if (this.#plans.size > CACHED_PLANS) this.#plans.clear();
    const contents = disks.map((disk) => this.#numberOf(disk));
    const homes = truth.entries.map(({ logletId }) => findHolders(disks, logletId));
    for (const disaster of listDisasters(disks.length)) {
      const { struck, hasNewDisks } = disaster;
      if (homes.every((holders) => (holders & ~struck) !== 0)) continue;
      const key = contents.map((number, at) => (has(struck, at) ? hasNewDisks : number)).join();
      if (!this.#plans.has(key)) this.#plans.set(key, findProven(observe(disks, disaster)));
      const plan = this.#plans.get(key);
      this.verdicts += 1;
      if (plan === undefined) continue;
      this.proven += 1;
      const omitted = findOmitted(truth.entries, plan);
      if (omitted.length === 0) continue;
      const observation = observe(disks, disaster);
      plan.assumptions ??= listAssumptions(observation);
      const { assumptions } = plan;
      const entry = omitted.find(
        (one) => findExcuse(truth, one, { plan, assumptions, observation }) === undefined,
      );
      if (entry === undefined) continue;
      const lost = disks.flatMap(({ serverId }, at) => (has(struck, at) ? serverId : [])).join(', ');
      const chain = plan.segments.map(({ logletId }) => logletId).join(', ');
      return (
        `The MetaStore is lost. ${hasNewDisks ? 'New disks' : 'Unreachable'}: ${lost || 'none'}. ` +
        `The chain ${chain} is proven, but lacks position ${entry.position} of ${entry.logletId}.`
      );
    }
    return undefined;
  }

  #numberOf({ storeId, trim, loglets }: Disk): number {
    const copies = loglets.map(
      ({ descriptorDigest, localTail, tailAtSeal, knownCommitted, activatedAt, close }) =>
        `${descriptorDigest} ${localTail} ${tailAtSeal} ${knownCommitted} ${activatedAt} ${close?.end} ` +
        `${close?.lossAccepted} ${close?.successor.logletId} ${close?.successor.chainVersion} ` +
        `${close?.successor.nodeset.map((member) => member.storeId)}`,
    );
    const content = `${storeId} ${trim?.trimPoint} ${copies.join(';')}`;
    const number = this.#numbers.get(content) ?? this.#numbers.size;
    this.#numbers.set(content, number);
    return number;
  }
}

function findHolders(disks: readonly Disk[], logletId: LogletId): Servers {
  const holds = ({ loglets }: Disk) => loglets.some(({ descriptor }) => descriptor.logletId === logletId);
  return disks.reduce((holders, disk, at) => (holds(disk) ? holders + 2 ** at : holders), 0);
}

function* listDisasters(servers: number): Iterable<Disaster> {
  yield { struck: 0, hasNewDisks: false };
  for (let struck = 1; struck < 2 ** servers - 1; struck += 1)
    for (const hasNewDisks of [false, true]) yield { struck, hasNewDisks };
}

function findProven(observation: Observation): Proven | undefined {
  const { verdict, segments, loss } = reconstructLog(observation, LOG, NO_CONSENT);
  if (verdict !== 'proven') return undefined;
  const bounds = segments.map(({ logletId, end }) => ({ logletId, ...(end !== undefined && { end }) }));
  return { segments: bounds, loss: { lost: loss.lost, possiblyLost: loss.possiblyLost } };
}

function listAssumptions(observation: Observation): readonly string[] {
  const input = { observation, clusterName: 'small', consent: NO_CONSENT, recoveryId: recoveryId('r') };
  return draftRebuild(input).assumptions;
}

function observe(disks: readonly Disk[], { struck, hasNewDisks }: Disaster): Observation {
  const servers = disks.map((disk, at): ObservedServer => {
    const server = { serverId: disk.serverId, location: '', configured: true };
    const status: ServerStatus = {
      serverId: disk.serverId,
      storeId: has(struck, at) ? storeId(`${disk.serverId}-new`) : disk.storeId,
      clusterId: CLUSTER,
      location: '',
      generation: FIRST_GENERATION,
      retired: false,
      pledged: 0,
      incarnation: incarnation('run'),
      software: 'model',
    };
    if (has(struck, at))
      return {
        ...server,
        answer: hasNewDisks ? { kind: 'unadmitted', status } : { kind: 'silent', detail: '' },
      };
    const trims = disk.trim ? [disk.trim] : [];
    return {
      ...server,
      answer: { kind: 'answered', status, offline: false, trims, loglets: disk.loglets, damaged: [] },
    };
  });
  return { clusterId: CLUSTER, servers, chains: [], rejected: [], registers: [], registerReadable: true };
}
