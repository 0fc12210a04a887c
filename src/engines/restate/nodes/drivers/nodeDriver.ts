import type { NodeLocation } from '../../cluster.ts';

/**
 * `stopped` means that no process of the node exists, and that none will be started until `start` is called.
 */
export type NodeState = 'running' | 'stopped';

export type StopMode = 'in order' | 'at once';

/**
 * Talks to the system that runs a node, such as systemd or Kubernetes. Every call is idempotent and may throw
 * `PortError`. The failure is `unavailable` only if that system could not be reached.
 */
export interface NodeDriver {
  /** For messages, such as `systemd over ssh`. */
  readonly name: string;
  /**
   * Throws if the system does not know the node, because an unknown node is not evidence of a stopped one.
   */
  state(node: NodeLocation): Promise<NodeState>;
  /** Asks the system to stop the node. The caller confirms the result with `state`. */
  stop(node: NodeLocation, how: StopMode): Promise<void>;
  start(node: NodeLocation): Promise<void>;
  /**
   * Runs a POSIX shell script with access to the node's directory, whether or not the node runs. Returns its
   * output.
   */
  runScript(node: NodeLocation, script: string): Promise<string>;
  /** Throws if the driver can tell, without changing anything, that a recovery of this node would fail. */
  check?(node: NodeLocation): Promise<void>;
  /** Explains how to start the node by hand, if a stopped node needs more than the system's usual command. */
  explainStart?(node: NodeLocation): string;
}

/** The time in which a node persists its state before it is killed. */
export const GRACE_SECONDS = 60;
