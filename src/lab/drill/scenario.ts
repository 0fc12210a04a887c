import type { App } from '../../commands/shared/app.ts';
import type { LogId } from '../../core/ids.ts';
import type { RestateCluster } from '../../engines/restate/cluster.ts';
import type { CliRunner } from '../../guide/commandRunner.ts';
import type { Playbook } from '../../guide/format.ts';
import type { SandboxAccess } from '../sandbox/members.ts';
import type { Bank } from '../sandbox/restate/bank/client.ts';
import type { Volumes } from '../sandbox/restate/lostDisks.ts';
import type { Expected } from './truth.ts';

/** The kind of store that holds the chains. `builtin` is a store inside the engine's own nodes. */
export type DrillStore = 'file' | 'etcd' | 'builtin';

export interface DrillRequest {
  readonly dir: string;
  readonly seed: number;
  readonly metaStore: DrillStore;
  readonly repository?: string;
}

/** The context of a scenario: its inputs, and the means to report its progress. */
export interface DrillStage {
  readonly app: App;
  readonly request: DrillRequest;
  readonly logId: LogId;
  /** Returns a random integer in [0, bound), derived from the seed. */
  readonly below: (bound: number) => number;
  /** Runs and times one step of the drill. The step's `detail` appears in the summary. */
  step<T>(title: string, run: () => Promise<{ readonly value: T; readonly detail: string }>): Promise<T>;
}

/** A stage with a running native cluster. */
export interface Scene extends DrillStage {
  /** Reassigned when the cluster is replaced. */
  access: SandboxAccess;
}

export interface ClusterShape {
  readonly servers: number;
  readonly zones: number;
  readonly durability: string;
  readonly nodesetSize: number;
  readonly minNodesetSize: number;
  readonly minZones: number;
  /** The kinds of MetaStore that the scenario supports. The first is the default. */
  readonly metaStores: readonly ['file' | 'etcd', ...('file' | 'etcd')[]];
  /** Whether chain versions are backed up, and if so, whether each reconfiguration depends on its backup. */
  readonly repository: 'required' | 'best-effort' | 'only if given';
}

/**
 * A simulated operator. It uses the same commands and playbook engine as a real one, with answers given in
 * advance.
 */
export interface Operator {
  readonly app: App;
  readonly runner: CliRunner;
  /** The JSON results of the commands that this operator has run. */
  readonly results: readonly object[];
  readonly playbook: Playbook;
  readonly playbooks: readonly Playbook[];
}

export type Answers = Readonly<Record<string, string | readonly string[]>>;

/**
 * The parts of a scenario that are common to all kinds of cluster. `S` is the stage with its running cluster.
 */
export interface ScenarioOn<S> {
  readonly name: string;
  readonly title: string;
  readonly about: string;
  readonly playbook: string;
  /**
   * Sets up the history that precedes the disaster, such as an earlier recovery or an old copy of the
   * MetaStore.
   */
  prepare?(scene: S, operator: Operator): Promise<string>;
  /** Causes the disaster on the real processes, and returns a description of it. */
  disaster(scene: S, operator: Operator): Promise<string>;
  /** The answers that an operator would give at the prompts, keyed by playbook step. */
  readonly answers?: Answers | ((scene: S) => Promise<Answers>);
  /** Performs the manual action that the playbook waits for. It is called each time the playbook waits. */
  byHand?(scene: S): Promise<void>;
  /**
   * Makes additional checks at the end. Throws if one fails, and otherwise returns a description of what was
   * verified.
   */
  afterwards?(scene: S, operator: Operator): Promise<string>;
  /** Defaults to `PROVEN`. */
  readonly expect?: Expected;
}

export interface Scenario extends ScenarioOn<Scene> {
  readonly cluster: ClusterShape;
  /**
   * Prevents the background client from reconfiguring the log, as clients normally do. Otherwise it would
   * finish a crashed client's work before the assessment, and the playbook would have nothing to recover
   * from.
   */
  readonly clients?: 'only wait';
  /** A new, empty cluster replaces the lost one, and the clients of the old cluster are stopped. */
  readonly isReplaced?: true;
}

/** A stage with three running Restate nodes and the bank application. */
export interface RestateScene extends DrillStage {
  readonly cluster: RestateCluster;
  readonly bank: Bank;
  readonly nodes: readonly string[];
  /** One log for each partition. */
  readonly logs: readonly string[];
  kill(...ids: string[]): Promise<void>;
  start(...ids: string[]): Promise<void>;
  /**
   * Empties the metadata store, except for its first `keep` members. Returns the members whose data was
   * deleted.
   */
  loseMetadata(options: { readonly stayDown: boolean; readonly keep: number }): Promise<readonly string[]>;
  readonly volumes: Volumes;
  /** Points the clients, the operator, `cluster` and `request.dir` at another sandbox. */
  moveTo(dir: string): Promise<void>;
}

export interface RestateScenario extends ScenarioOn<RestateScene> {
  readonly engine: 'restate';
  readonly cluster: {
    readonly metaStores: readonly ['builtin' | 'etcd', ...('builtin' | 'etcd')[]];
    /** Whether there is a backup of the registers from before the last reconfigurations. */
    readonly backup: 'stale' | 'none';
  };
  /**
   * With `pause`, calls stop before the disaster, so that every record is applied wherever it can be. They
   * resume after the disaster.
   */
  readonly callers: 'call on' | 'pause';
  /** The disaster can leave invocations that never finish. The drill kills those that the recovery lists. */
  readonly mayStrandInvocations?: true;
}

export type AnyScenario = Scenario | RestateScenario;

export function isRestate(scenario: AnyScenario): scenario is RestateScenario {
  return 'engine' in scenario;
}

/** Five servers. Each loglet uses three of them, and all three store every entry. */
export const USUAL_CLUSTER: ClusterShape = {
  servers: 5,
  zones: 1,
  durability: 'all',
  nodesetSize: 3,
  minNodesetSize: 3,
  minZones: 0,
  metaStores: ['file', 'etcd'],
  repository: 'only if given',
};
