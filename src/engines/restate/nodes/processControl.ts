import { join } from 'node:path';
import type { ProcessControl } from '../../../config/config.ts';
import { scriptText } from '../../../core/commandLine.ts';
import { PortError } from '../../../core/errors.ts';
import type { Runtime } from '../../../system/ports.ts';
import { commandsFor, type HostCommands } from '../../hosts/printedCommands.ts';
import { waitFor } from '../../hosts/wait.ts';
import type { NodeControl, NodeLocation } from '../cluster.ts';
import { METADATA_DIRECTORY, ownDirectory } from './dataLayout.ts';
import { readMarker } from './marker.ts';
import type { NodeWatch } from './nodeWatch.ts';
import { moveAllDataPlainly, moveMetadata, movePartitions, moveWalPlainly } from './setAside.ts';

/** An operator needs time to read the instructions and reach the hosts. */
const PATIENCE = { forMs: 60 * 60_000, everyMs: 1_000 };

/** A node that is down does not report its settings. It cannot start beside the old files, so nothing is lost. */
const UNKNOWN_WAL = [
  '# If its settings have log-server.rocksdb-wal-dir, also move the files *.log',
  '# out of that directory. The node does not start beside them.',
];

function runIn(directory: string, script: string): string {
  return `(cd ${scriptText([directory])} && ${script})`;
}

/** The node's data directory if the configuration names none. */
export function defaultDataDir({ kind }: ProcessControl, nodeName: string): string {
  return `${kind === 'docker' || kind === 'kubernetes' ? '/restate-data' : '/var/lib/restate'}/${nodeName}`;
}

export async function assertAnswers(watch: Pick<NodeWatch, 'answers'>, node: NodeLocation): Promise<void> {
  if (!(await watch.answers(node))) throw new Error(`it does not answer at ${node.address}`);
}

interface OperatorNodeControlOptions extends Runtime {
  readonly processControl: ProcessControl;
  readonly watch: NodeWatch;
}

/**
 * Controls nodes that this tool cannot stop or start itself. It prints the exact commands for each node, and
 * continues when it observes their effect at the node's address.
 */
export class OperatorNodeControl implements NodeControl {
  readonly controlledBy = 'operator';
  readonly locations: readonly NodeLocation[];
  readonly marker = readMarker;
  readonly #context: OperatorNodeControlOptions;

  constructor(locations: readonly NodeLocation[], context: OperatorNodeControlOptions) {
    this.locations = locations;
    this.#context = context;
  }

  async stop(node: NodeLocation): Promise<void> {
    await this.#context.watch.ensureStopped(node, () =>
      this.#report(node, ({ stop }) => ['# stop the node and prevent it from restarting:', ...stop]),
    );
  }

  async setMetadataAside(node: NodeLocation, runId: string): Promise<string> {
    const aside = `${METADATA_DIRECTORY}.${runId}.old`;
    const script = `{ ${moveMetadata({ runId, newData: 'leave' })}; }`;
    return join(this.#setAside(node, script, 'its copy of the metadata store'), aside);
  }

  async setPartitionsAside(node: NodeLocation, runId: string): Promise<void> {
    const loop = movePartitions({ runId, newData: 'leave' });
    // Use `sh`, which keeps a pattern that matches nothing. zsh would fail on it.
    this.#setAside(node, scriptText(['sh', '-c', loop]), 'its partition state');
  }

  async setDataAside(node: NodeLocation, runId: string, walDir?: string | null): Promise<void> {
    this.#setAside(node, moveAllDataPlainly(runId), 'all its old data', ({ offline }) => {
      if (walDir === null) return [];
      if (walDir === undefined) return UNKNOWN_WAL;
      return ['# and its write-ahead log:', ...offline(runIn(walDir, moveWalPlainly(runId)))];
    });
  }

  async start(node: NodeLocation): Promise<void> {
    if (await this.#context.watch.answers(node)) return;
    this.#report(node, ({ start }) => ['# start the node again with the same settings:', ...start]);
    const { log } = commandsFor(this.#context.processControl, node);
    const reason = await waitFor(this.#context, {
      ...PATIENCE,
      goal: `you to start ${node.name}`,
      attempt: () => assertAnswers(this.#context.watch, node),
      advice: log && `If you have, \`${log}\` shows its errors.`,
    });
    if (reason === undefined) return;
    const message = `waited an hour for the node to be started, but ${reason}`;
    throw new PortError('unavailable', { subject: `restate ${node.name}`, message });
  }

  /**
   * Prints a command that is safe to repeat, and that fails visibly if the node's directory does not exist. A node
   * that lacks the part, such as the metadata of a node that uses etcd, has nothing to move. Returns the
   * node's own directory.
   */
  #setAside(
    node: NodeLocation,
    script: string,
    what: string,
    further: (commands: HostCommands) => readonly string[] = () => [],
  ): string {
    const dataDir = node.dataDir ?? defaultDataDir(this.#context.processControl, node.name);
    const own = ownDirectory(dataDir, node.name);
    this.#report(node, (commands) => [
      `# while the node is stopped, move ${what} aside:`,
      ...commands.offline(runIn(own, script)),
      ...further(commands),
    ]);
    return own;
  }

  #report(node: NodeLocation, lines: (commands: HostCommands) => readonly string[]): void {
    const commands = commandsFor(this.#context.processControl, node);
    this.#context.reporter.note([`${commands.where} (${node.address}):`, ...lines(commands)].join('\n    '));
  }
}
