import type { LogId, LogletId } from '../../ids.ts';

/** Statements by the operator that the servers cannot confirm. */
export interface Consent {
  readonly acceptLoss: ReadonlySet<LogId>;
  readonly acceptUnproven: ReadonlySet<LogId>;
  /** The old MetaStore and every client that could write to it are destroyed or cut off. */
  readonly oldMetaStoreDestroyed: boolean;
  /** The repository that a log requires is gone for good, and will never be evidence again. */
  readonly repositoryDestroyed?: boolean;
  /** For each forked log, a loglet on the side to keep. */
  readonly chosenSides?: ReadonlyMap<LogId, LogletId>;
}

export const NO_CONSENT: Consent = {
  acceptLoss: new Set(),
  acceptUnproven: new Set(),
  oldMetaStoreDestroyed: false,
};
