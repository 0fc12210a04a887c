import type { LogId, Position } from '../../../../../src/core/ids.ts';
import type { Rng } from '../../../sim/rng.ts';
import { acknowledgedBefore, type ClientRecord, type KnownEntry, outside } from '../../record.ts';
import type { Site } from '../../site.ts';
import type { BackupWorld } from '../../world.ts';
import type { Keyring } from './keys.ts';
import type { Access } from './product.ts';

/** One cluster, as its clients and its operator know it. */
export class Generation {
  readonly site: Site;
  /** The entries that the cluster was restored with, and those that it has acknowledged since. */
  readonly record: ClientRecord;
  readonly trims: { readonly logId: LogId; readonly to: Position; readonly at: number }[] = [];
  /** The earlier clusters that its restore has named, by their configuration or as its source, and theirs. */
  readonly predecessors: readonly Generation[];
  /** Those of them whose old moments a prune of this cluster may delete. */
  readonly replaced: readonly Generation[];
  /** The time of the restore, or of the newest moment or restore point that a command has reported. */
  backedUpAt: number;
  /** `restore --append-first` was killed, so the history is still read from the repository. */
  isUncopied = false;

  constructor(site: Site, entries: KnownEntry[] = [], { predecessors = [], replaced = [] } = {}) {
    this.site = site;
    this.record = { entries, trims: [], causes: new Map(), lastAppendAt: 0 };
    this.predecessors = predecessors;
    this.replaced = replaced;
    this.backedUpAt = site.world.scheduler.now;
  }

  get label(): string {
    return `${this.site.name} ${this.site.clusterId.slice(0, 8)}`;
  }

  /** The entries that a reader could get at that time. */
  listReadable(at = Infinity): KnownEntry[] {
    const trimmed = this.trims.filter((trim) => trim.at <= at).map((trim) => ({ ...trim, from: 0n }));
    return outside(acknowledgedBefore(this.record.entries, at), trimmed);
  }

  /** The entries that a restore to `latest` must return. */
  listBackedUp(): KnownEntry[] {
    return acknowledgedBefore(this.listReadable(), this.backedUpAt);
  }
}

/** A time that a follower has reported as archived, or a named restore point. */
export interface Backup {
  readonly cluster: Generation;
  readonly at: number;
  readonly name?: string;
  /** `expired`: the options of a prune allowed its deletion. `lost`: it is known to be unrestorable. */
  state: 'retained' | 'expired' | 'lost';
}

/** The operator's view of the clusters. Nothing in it comes from the repository. */
export interface Estate {
  readonly world: BackupWorld;
  readonly access: Access;
  /** Chooses the samples of the checks, so that a change of the checks does not change the operator's choices. */
  readonly sampler: Rng;
  production: Generation;
  /** The clusters that were production earlier, oldest first. */
  readonly former: Generation[];
  /** The copy that is running. */
  copy: Generation | undefined;
  readonly backups: Backup[];
  /** The keys from before each rotation, which an operator may still find in a safe. */
  readonly staleKeys: Keyring[];
  /** Whether a report's promise is checked with every kind of restore, instead of the default one. */
  triesEveryRestore?: boolean;
  /** The name of the current step. */
  step: string;
  /** A step has failed, so the operator's view no longer describes the clusters. */
  isOver: boolean;
}

export type Step = (estate: Estate) => Promise<unknown>;

export function listRetained({ backups }: Estate): Backup[] {
  return backups.filter(({ state }) => state === 'retained');
}

export function listRunning({ production, copy }: Estate): Generation[] {
  return copy === undefined ? [production] : [production, copy];
}

/** Records the first violation of each invariant, because later checks would find the same fault again. */
export function check({ world, step }: Estate, invariant: string, problem: string | undefined): boolean {
  if (problem === undefined) return true;
  const isKnown = world.violations.some((one) => one.invariant === invariant);
  world.require(invariant, isKnown, `after ${step}: ${problem}`);
  return false;
}

/** Like `check`, for a step without which the history cannot continue. */
export function checkStep(estate: Estate, invariant: string, problem: string | undefined): boolean {
  if (!check(estate, invariant, problem)) estate.isOver = true;
  return problem === undefined;
}
