import { attempt, DrError, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import type { OfflineMarker } from '../../../core/restate/evidence.ts';
import type { Runtime } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import { GRACE_SECONDS, type HostDriver, type HostedServer, type StopMode } from '../../hosts/driver.ts';
import { waitFor } from '../../hosts/wait.ts';
import type { NodeControl, NodeLocation } from '../cluster.ts';
import { ownDirectory } from './dataLayout.ts';
import { readMarker } from './marker.ts';
import type { NodeWatch } from './nodeWatch.ts';
import { assertAnswers } from './processControl.ts';
import * as scripts from './scripts.ts';

interface DriverNodeControlOptions extends Runtime {
  readonly driver: HostDriver;
  readonly watch: Pick<NodeWatch, 'answers'>;
  readonly defaultDataDir: (nodeName: string) => string;
  /**
   * Stops a node whose machine the driver cannot reach, with the operator's help if the evidence is not
   * enough.
   */
  readonly stopUnreachable: (node: NodeLocation) => Promise<void>;
}

const STOPPING = { forMs: 5 * GRACE_SECONDS * 1_000, everyMs: 250 };
/** A node may have to be scheduled and attach its volume before it starts. */
const STARTING = { forMs: 10 * 60_000, everyMs: 100 };

type LocatedServer = HostedServer & scripts.RemoteDirectory;

/** Stops, changes and starts nodes on other machines through a driver. */
export class DriverNodeControl implements NodeControl {
  readonly controlledBy = 'tool';
  readonly through: string;
  readonly locations: readonly NodeLocation[];
  readonly #context: DriverNodeControlOptions;
  /** The nodes that this process has stopped and not started again, by name. */
  readonly #stopped = new Map<string, NodeLocation>();

  constructor(locations: readonly NodeLocation[], context: DriverNodeControlOptions) {
    this.#context = context;
    this.through = context.driver.name;
    this.locations = locations.map((node) => ({ ...node, dataDir: this.#locate(node).dataDir }));
  }

  stop(node: NodeLocation, how: StopMode): Promise<void> {
    const { driver, clock, watch, reporter, stopUnreachable } = this.#context;
    return this.#attempt(`stop ${node.name}`, node, async (located) => {
      const state = await driver.state(located).catch(async (error: unknown) => {
        if (!isPortError(error, 'unavailable') || (await watch.answers(node))) throw error;
        reporter.warn(`Cannot ask ${driver.name} about ${node.name}: ${error.message}`);
        return 'unreachable';
      });
      // A lost machine must not block a recovery. Its directory stays untouched, because that needs the
      // driver's answer.
      if (state === 'unreachable') return await stopUnreachable(node);
      if (state === 'running') {
        await driver.stop(located, how);
        this.#stopped.set(node.name, located);
        await pollUntil(clock, STOPPING, async () => (await driver.state(located)) === 'stopped');
      }
      await this.#assertStopped(located);
    });
  }

  setMetadataAside(node: NodeLocation, runId: string): Promise<string> {
    return this.#change(node, (run, located) => scripts.setMetadataAside(run, located, runId));
  }

  setPartitionsAside(node: NodeLocation, runId: string): Promise<void> {
    return this.#change(node, (run, located) => scripts.setPartitionsAside(run, located, runId));
  }

  setDataAside(node: NodeLocation, runId: string): Promise<void> {
    return this.#change(node, (run, located) => scripts.setDataAside(run, located, runId));
  }

  start(node: NodeLocation): Promise<void> {
    const { driver, watch } = this.#context;
    return this.#attempt(`start ${node.name}`, node, async (located) => {
      if ((await driver.state(located)) === 'stopped') await driver.start(located);
      this.#stopped.delete(node.name);
      const reason = await waitFor(this.#context, {
        ...STARTING,
        goal: `${node.name} to start`,
        attempt: () => assertAnswers(watch, node),
        diagnose: async () => ({
          isDown: (await driver.state(located)) === 'stopped',
          log: (await ignorePortError(async () => driver.diagnose?.(located)))?.log ?? '',
        }),
      });
      if (reason !== undefined) throw failure(node, reason);
    });
  }

  /** A directory without a node's name was given on the command line, so it is on this machine. */
  marker(dataDir: string, nodeName?: string): Promise<OfflineMarker> {
    const node = this.locations.find(({ name }) => name === nodeName);
    if (node === undefined) return readMarker(dataDir, nodeName);
    return this.#attempt(`read the directory of ${node.name}`, { ...node, dataDir }, (located) =>
      scripts.readRemoteMarker(this.#shell(located), located),
    );
  }

  async findObstacle(node: NodeLocation): Promise<string | undefined> {
    const { driver, watch } = this.#context;
    const located = this.#locate(node);
    const obstacle = await attempt(async () => {
      await driver.check?.(located);
      if ((await driver.state(located)) === 'stopped' && (await watch.answers(node)))
        throw this.#wrongTarget(node);
      await scripts.checkDirectory(this.#shell(located), located);
    });
    return isPortError(obstacle) ? obstacle.message : undefined;
  }

  /** Tells the operator about nodes that stay stopped. */
  close(): void {
    const { driver, reporter } = this.#context;
    for (const node of this.#stopped.values())
      reporter.warn(`${node.name} is left stopped. ${driver.explainStart?.(node) ?? ''}`.trimEnd());
    this.#stopped.clear();
  }

  /** A resumed run skips the step that stopped the node, and the node may have been started since. */
  #change<T>(
    node: NodeLocation,
    act: (run: scripts.RunScript, node: LocatedServer) => Promise<T>,
  ): Promise<T> {
    return this.#attempt(`change the directory of ${node.name}`, node, async (located) => {
      await this.#assertStopped(located);
      return await act(this.#shell(located), located);
    });
  }

  async #assertStopped(node: LocatedServer): Promise<void> {
    const { driver, watch } = this.#context;
    if ((await driver.state(node)) !== 'stopped') throw failure(node, 'it is not reported as stopped');
    if (await watch.answers(node)) throw this.#wrongTarget(node);
  }

  #wrongTarget(node: NodeLocation): PortError {
    return failure(
      node,
      `it is reported as stopped, but a node answers at ${node.address}; ` +
        'the configuration names the wrong host, unit, container or pod',
    );
  }

  #shell(node: LocatedServer): scripts.RunScript {
    return (script) => this.#context.driver.runScript(node, script);
  }

  #locate(node: NodeLocation): LocatedServer {
    const dataDir = node.dataDir ?? this.#context.defaultDataDir(node.name);
    return { ...node, dataDir, lastingDirs: [ownDirectory(dataDir, node.name)] };
  }

  async #attempt<T>(task: string, node: NodeLocation, act: (node: LocatedServer) => Promise<T>): Promise<T> {
    try {
      return await act(this.#locate(node));
    } catch (cause) {
      if (!isPortError(cause)) throw cause;
      throw new DrError('E_NODE_CONTROL', {
        message:
          `Cannot ${task} through ${this.through}: ${cause.message.replace(/\.$/, '')}. ` +
          'No data was deleted.',
        context: { node: node.name },
        cause,
      });
    }
  }
}

function failure({ name }: NodeLocation, message: string): PortError {
  return new PortError('conflict', { subject: name, message });
}
