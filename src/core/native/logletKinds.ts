import type { Segment } from './chain.ts';

/**
 * How the kinds of loglet differ, for the code that never opens one. `log/loglets/kinds.ts` opens and places
 * them.
 */
interface LogletTraits {
  /**
   * The system that holds and replicates the loglet, if LogServers do not. It appears as the loglet's only
   * store and as its sequencer, so policies, nodeset sizes and placement do not apply.
   */
  readonly host?: string;
  /**
   * Whether a position can be assigned again after the stores were rolled back. A sequencer that keeps its
   * state in memory never resumes, so it cannot do that.
   */
  readonly mayReassignPositions: boolean;
}

export const LOGLET_TRAITS: Readonly<Record<Segment['kind'], LogletTraits>> = {
  native: { mayReassignPositions: false },
  striped: { mayReassignPositions: false },
  zookeeper: { host: 'ZooKeeper', mayReassignPositions: true },
  archive: { mayReassignPositions: false },
};

/** Whether a loglet is known to be on an ensemble, which replicates it, rather than on LogServers. */
export function isHosted(loglet: { readonly kind?: Segment['kind'] | undefined } | undefined): boolean {
  return LOGLET_TRAITS[loglet?.kind ?? 'native'].host !== undefined;
}

/** A store that is not a LogServer has the kind of the loglets that it holds. */
export type StoreKind = 'zookeeper';

interface StoreTraits {
  /**
   * Whether it replicates its data by itself. It then holds only loglets of its own kind, and no copies of
   * others.
   */
  readonly isEnsemble: boolean;
  /** Names the store at the start of a sentence. */
  describe(id: string): string;
  /** Continues a sentence which says that the store is empty. */
  readonly whyEmpty: string;
  /** Follows a sentence which says that the store does not answer. */
  readonly unreachableAdvice: string;
}

const STORE_TRAITS: Readonly<Record<StoreKind | 'logServer', StoreTraits>> = {
  logServer: {
    isEnsemble: false,
    describe: (id) => id,
    whyEmpty:
      '. The store has none of the data from the old disk, and refuses all requests until it is admitted.',
    unreachableAdvice: '',
  },
  zookeeper: {
    isEnsemble: true,
    describe: (id) => `The ZooKeeper ensemble ${id}`,
    whyEmpty:
      ', because it is new, was wiped, or has another path in the configuration. ' +
      'It holds no entries, and no log can use it until it is admitted.',
    unreachableAdvice: ' Start a majority of its members with their existing data directories.',
  },
};

export function storeTraits({ kind }: { readonly kind?: StoreKind | undefined }): StoreTraits {
  return STORE_TRAITS[kind ?? 'logServer'];
}

export function isEnsemble(store: { readonly kind?: StoreKind | undefined }): boolean {
  return storeTraits(store).isEnsemble;
}
