import type { LogId } from '../../core/ids.ts';
import type { Connection } from '../../engines/connection.ts';
import type { RestateCluster } from '../../engines/restate/Cluster.ts';
import type { CliRunner } from '../../guide/commandRunner.ts';
import type { Playbook } from '../../guide/format.ts';
import type { App } from '../../verbs/app.ts';
import type { SandboxAccess } from '../sandbox/members.ts';
import type { Bank } from '../sandbox/restate/bank/client.ts';
import type { Volumes } from '../sandbox/restate/lostDisks.ts';
import type { Expected } from './truth.ts';

/** Where the chains are: `builtin` is a store inside the engine's own nodes. */
export type DrillStore = 'file' | 'etcd' | 'builtin';

export interface DrillRequest {
  readonly dir: string;
  readonly seed: number;
  readonly metaStore: DrillStore;
  readonly repository?: string;
}

/** What a scenario is told by and tells to whoever runs it. */
export interface DrillStage {
  readonly app: App;
  readonly request: DrillRequest;
  readonly logId: LogId;
  /** A whole number in [0, bound), from the seed. */
  readonly below: (bound: number) => number;
  /** One part of the story. Timed; its detail is what a reader of the summary learns. */
  step<T>(title: string, run: () => Promise<{ readonly value: T; readonly detail: string }>): Promise<T>;
}

/** A stage with its cluster on it. */
export interface Scene extends DrillStage {
  /** Another one once the cluster was replaced. */
  access: SandboxAccess & { readonly connection: Connection };
}

export interface ClusterShape {
  readonly servers: number;
  readonly zones: number;
  readonly durability: string;
  readonly nodesetSize: number;
  readonly minNodesetSize: number;
  readonly minZones: number;
  /** MetaStores that the disaster can be made on; the first one unless another is asked for. */
  readonly metaStores: readonly ['file' | 'etcd', ...('file' | 'etcd')[]];
  /** Whether chain versions are backed up, in the path of every reconfiguration or beside it. */
  readonly repository: 'required' | 'best-effort' | 'only if given';
}

/** An operator who is not there: the same commands, the same engine, and answers given beforehand. */
export interface Operator {
  readonly app: App;
  readonly runner: CliRunner;
  /** The JSON results of the commands that this operator has run. */
  readonly results: readonly object[];
  readonly playbook: Playbook;
  readonly playbooks: readonly Playbook[];
}

export type Answers = Readonly<Record<string, string | readonly string[]>>;

/** What is played on any cluster; `S` is the stage with its cluster on it. */
export interface ScenarioOn<S> {
  readonly name: string;
  readonly title: string;
  readonly about: string;
  readonly playbook: string;
  /** What happened before the disaster and is no part of it: an earlier recovery, an old copy. */
  prepare?(scene: S, operator: Operator): Promise<string>;
  /** Makes it, on the real processes; answers what was done. */
  disaster(scene: S, operator: Operator): Promise<string>;
  /** What a person at the prompt would have answered, by the steps of the playbook. */
  readonly answers?: Answers | ((scene: S) => Promise<Answers>);
  /** What people do elsewhere when the playbook waits for it; asked each time that it waits. */
  byHand?(scene: S): Promise<void>;
  /** What else must be so at the end: throws where it is not, answers what was shown. */
  afterwards?(scene: S, operator: Operator): Promise<string>;
  /** `PROVEN` unless it is said. */
  readonly expect?: Expected;
}

export interface Scenario extends ScenarioOn<Scene> {
  readonly cluster: ClusterShape;
  /**
   * The client that appends all along does not reconfigure by itself, as clients do: it would complete what a dead one left
   * before anybody looked, and there were nothing to lead out of.
   */
  readonly clients?: 'only wait';
  /** A new, empty cluster is put in the place of the lost one. Clients of the old one end. */
  readonly isReplaced?: true;
}

/** A stage with three Restate nodes and the bank on it. */
export interface RestateScene extends DrillStage {
  readonly cluster: RestateCluster;
  readonly bank: Bank;
  readonly nodes: readonly string[];
  /** One for each partition. */
  readonly logs: readonly string[];
  kill(...ids: string[]): Promise<void>;
  start(...ids: string[]): Promise<void>;
  /** Empties the store; the first `keep` members go on. Answers whose data is gone. */
  loseMetadata(options: { readonly stayDown: boolean; readonly keep: number }): Promise<readonly string[]>;
  readonly volumes: Volumes;
}

export interface RestateScenario extends ScenarioOn<RestateScene> {
  readonly engine: 'restate';
  readonly cluster: {
    readonly metaStores: readonly ['builtin' | 'etcd', ...('builtin' | 'etcd')[]];
    /** Whether there is a backup of the registers from before the last reconfigurations. */
    readonly backup: 'stale' | 'none';
  };
  /** `pause`: at the moment of the disaster every record is applied wherever it can be, and calls begin again after it. */
  readonly callers: 'call on' | 'pause';
  /** The disaster can leave invocations that never finish. The drill kills those that the recovery lists. */
  readonly mayStrandInvocations?: true;
}

export type AnyScenario = Scenario | RestateScenario;

export function isRestate(scenario: AnyScenario): scenario is RestateScenario {
  return 'engine' in scenario;
}

/** Five servers, three of them in each loglet, all of which have every entry. */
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
