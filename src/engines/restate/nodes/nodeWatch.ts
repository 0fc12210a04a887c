import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { shellText } from '../../../core/commandLine.ts';
import { DrError, PortError } from '../../../core/errors.ts';
import { exists, makeDirectory } from '../../../system/durableFile.ts';
import type { Prompter, Runtime } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { NodeLocation } from '../cluster.ts';

/** Tells when a node has stopped or started, if no process manager can be asked. */
export interface NodeWatch {
  /**
   * Whether Restate itself answers at the node's address. A proxy that accepts the connection does not count.
   */
  answers(node: NodeLocation): Promise<boolean>;
  /**
   * Resolves only on positive evidence that the node is stopped. If there is no such evidence yet, it first
   * calls `stop`, which stops the node or asks the operator to stop it.
   */
  ensureStopped(node: NodeLocation, stop: () => void | Promise<void>): Promise<void>;
}

export interface ShutdownListener {
  readonly isOpen: boolean;
  readonly hasAnnouncedShutdown: boolean;
  close(): void;
}

export interface NodeProbe {
  answers(node: NodeLocation): Promise<boolean>;
  /** The state according to the node's directory, which is `unknown` unless the node runs on this machine. */
  localState(node: NodeLocation): Promise<'running' | 'stopped' | 'unknown'>;
  /** Returns `undefined` if the node is unreachable or has not joined its cluster. */
  listenForShutdown(node: NodeLocation): Promise<ShutdownListener | undefined>;
}

interface NodeWatchOptions extends Runtime {
  readonly probe: NodeProbe;
  readonly prompter: Pick<Prompter, 'interactive' | 'confirm'>;
  readonly stateDir: string;
}

/** An operator needs time to read the instructions and reach the hosts. */
const PATIENCE = { forMs: 60 * 60_000, everyMs: 500 };

/**
 * A failed connection never shows that a node is stopped. A port-forward may be gone, or may accept and then
 * close the connection, and an HTTP proxy or a load balancer may report an error, all while the node keeps
 * serving. The other nodes' failure detectors do not show it either, because they also report a frozen or
 * isolated node as dead.
 *
 * A node counts as stopped only if it does not answer, and one of the following holds:
 *   - It belongs on this machine, and no process holds its directory.
 *   - It announced its shutdown on a fabric connection. A proxy passes that message on, but never invents it.
 *   - The operator has confirmed it.
 */
export class EvidenceNodeWatch implements NodeWatch {
  readonly #deps: NodeWatchOptions;

  constructor(deps: NodeWatchOptions) {
    this.#deps = deps;
  }

  answers(node: NodeLocation): Promise<boolean> {
    return this.#deps.probe.answers(node);
  }

  async ensureStopped(node: NodeLocation, stop: () => void | Promise<void>): Promise<void> {
    const { probe, clock } = this.#deps;
    const first = await this.#readState(node);
    if (first === 'stopped') return;
    const confirmation = new Confirmation(this.#deps, node);
    // Listen before the node is told to stop, because it announces its shutdown only once.
    let listener = first === 'answers' ? await probe.listenForShutdown(node) : undefined;
    const isStopped = async (): Promise<boolean> => {
      const state = await this.#readState(node);
      if (state === 'stopped') return true;
      if (state === 'unknown') return listener?.hasAnnouncedShutdown || (await confirmation.isGiven());
      await confirmation.withdraw();
      // A node that is shutting down accepts no connection. One that does has been restarted, and must stop
      // again.
      if (state === 'answers' && listener?.isOpen !== true)
        listener = (await probe.listenForShutdown(node)) ?? listener;
      return false;
    };
    try {
      await stop();
      if (await pollUntil(clock, PATIENCE, isStopped)) return;
    } finally {
      listener?.close();
      await confirmation.withdraw();
    }
    throw new PortError('unavailable', {
      subject: `restate ${node.name}`,
      message: `after an hour there is still no evidence that the node at ${node.address} has stopped`,
    });
  }

  async #readState(node: NodeLocation): Promise<'answers' | 'running' | 'stopped' | 'unknown'> {
    const { probe } = this.#deps;
    return (await probe.answers(node)) ? 'answers' : await probe.localState(node);
  }
}

/**
 * A node that is in the middle of stopping provides its evidence within this time, so the operator is not
 * asked yet.
 */
const ASK_AFTER_MS = 3_000;

/**
 * The operator's statement that a node has stopped: an answer at the terminal, or else a file that the
 * operator creates.
 */
class Confirmation {
  readonly #deps: NodeWatchOptions;
  readonly #node: NodeLocation;
  /** The name is random, so that a file from an earlier stop confirms nothing. */
  readonly #file: string;
  #unknownSince: number | undefined;
  #isRequested = false;

  constructor(deps: NodeWatchOptions, node: NodeLocation) {
    this.#deps = deps;
    this.#node = node;
    this.#file = join(deps.stateDir, `stopped-${randomBytes(6).toString('hex')}`);
  }

  async isGiven(): Promise<boolean> {
    const { clock, prompter, reporter, probe } = this.#deps;
    const { name, address } = this.#node;
    this.#unknownSince ??= clock.now();
    if (clock.now() < this.#unknownSince + ASK_AFTER_MS) return false;
    const problem = `${name} does not answer at ${address}, but it may still be running behind a broken connection.`;
    if (prompter.interactive) {
      const message = `${problem}\nHave you checked on its host that it has stopped?`;
      // The answer may come much later, so ask the node once more.
      if (await prompter.confirm({ message, flag: '--yes' })) return !(await probe.answers(this.#node));
      throw new DrError('E_CONSENT_MISSING', {
        message:
          `${name} is not known to have stopped, so its directory was not touched. ` +
          'The steps before this one are done.',
        hint: `Stop ${name}, and resume the run.`,
      });
    }
    if (this.#isRequested) return await exists(this.#file);
    this.#isRequested = true;
    await makeDirectory(dirname(this.#file));
    reporter.note(
      `${problem} When you have checked on its host that it has stopped, ` +
        `run this on the machine or in the container of vlog-dr:\n    ${shellText(['touch', this.#file])}`,
    );
    return false;
  }

  /** A confirmation is void if the node is seen running after it. */
  async withdraw(): Promise<void> {
    this.#unknownSince = undefined;
    if (this.#isRequested) await rm(this.#file, { force: true });
  }
}
