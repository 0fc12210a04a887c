import { type NextCommand, nextCommand } from '../../commandLine.ts';
import type { LogId } from '../../ids.ts';

/**
 * `critical`: entries or the chain are lost, or may be lost at any moment. `warning`: the next failure may
 * cause such a loss.
 */
export type Severity = 'critical' | 'warning' | 'info';

export interface Subject {
  readonly logId?: LogId;
  /** The names by which operators know the servers. A Restate node without a name has its address. */
  readonly serverIds?: readonly string[];
}

/** What several findings with one code are about. */
export interface Affected {
  /** The logs as text, such as `logs 1–60`. */
  readonly logs: string;
  readonly servers: string;
  /** The message of the first finding. */
  readonly first: string;
}

interface Summary {
  /** The sentence with which `guide` begins if this is the worst finding. */
  readonly summary: string;
  /** A warning against the tempting wrong action. */
  readonly doNot?: string;
}

/**
 * Everything that is known about a finding code, whichever log or server the finding is about. The playbook and
 * the command are those for a native cluster; a finding of a Restate cluster names its own.
 */
export interface Explanation extends Summary {
  readonly severity: Severity;
  readonly engines: readonly ('native' | 'restate')[];
  /** The definition in the reference. */
  readonly meaning: string;
  readonly onRestate?: Summary;
  /** The matching playbook. Absent if the next command is enough. */
  readonly playbook?: string;
  /** What to run next; absent when nothing is to be done. */
  readonly next?: NextCommand | ((subject: Subject) => NextCommand);
  /** The message for several findings with this code. `assess --log` shows the details of each. */
  readonly many?: (affected: Affected) => string;
  /**
   * The operator's task if no command can end the finding at present. It is required unless the finding always
   * comes with a playbook, or with a command that changes the cluster.
   */
  readonly remedy?: string;
  /** How `verify` counts the finding. Absent if it does not concern the data. */
  readonly weighs?: 'loss' | 'risk' | 'note';
}

export const REBUILD: NextCommand = nextCommand('rebuild-metastore', '--from-loglets');

export function reconfigureLog({ logId }: Subject): NextCommand {
  return nextCommand('reconfigure', logId ?? '--all');
}
