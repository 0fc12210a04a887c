import type { RegisterValue } from '../../../core/registerSet.ts';
import type { Proposal } from '../../../core/restate/logs/records.ts';
import type { Activity } from '../../../core/restate/objects/objectCalls.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { decodeFacts, decodeProposal } from '../format/envelope.ts';
import { listDeployments } from '../format/services.ts';
import { decodeActivity } from './activity.ts';

/** Decodes the records of one log in order, because the meaning of a record can depend on earlier ones. */
export class ActivityReader {
  #lastProposal: Proposal = { epoch: 0n, sequenceNumber: -1n };
  /** The deployment that receives the new calls of each service. */
  #latest: ReadonlyMap<string, string>;
  #registry: RegisterValue | undefined;

  /** `initial` has the deployments that were in force before the first record. */
  constructor(initial?: RegisterValue) {
    this.#latest = initial === undefined ? new Map() : findLatest(initial);
  }

  /** The last version of the deployments that the records contained. */
  get registry(): RegisterValue | undefined {
    return this.#registry;
  }

  /** Like `decodeActivity`, but also returns `undefined` for a record that the partition ignored. */
  read(body: Uint8Array): Activity | 'unreadable' | undefined {
    if (!this.observe(body)) return undefined;
    const activity = decodeActivity(body);
    const needsLatest = typeof activity === 'object' && activity.kind === 'resume' && activity.latest;
    return needsLatest ? { ...activity, latest: this.#latest } : activity;
  }

  /**
   * Takes note of a record without decoding its activity. Returns false if the partition ignored it, because
   * it is a duplicate or comes from a deposed leader.
   */
  observe(body: Uint8Array): boolean {
    const proposal = decodeProposal(body);
    if (proposal !== undefined && !isLater(proposal, this.#lastProposal)) return false;
    this.#lastProposal = proposal ?? this.#lastProposal;
    const register = decodeFacts(body)?.register;
    if (register?.key !== SCHEMA) return true;
    this.#registry = register.value;
    this.#latest = findLatest(register.value);
    return true;
  }
}

function findLatest(registry: RegisterValue): Map<string, string> {
  const revisions = (listDeployments(registry) ?? [])
    .flatMap(({ id, services }) => services.map((service) => ({ ...service, id })))
    .sort((a, b) => a.revision - b.revision);
  return new Map(revisions.map(({ name, id }) => [name, id]));
}

function isLater(one: Proposal, other: Proposal): boolean {
  return one.epoch === other.epoch ? one.sequenceNumber > other.sequenceNumber : one.epoch > other.epoch;
}
