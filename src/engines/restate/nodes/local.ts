import { realpath } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { DrError, PortError } from '../../../core/errors.ts';
import { checkProgram } from '../../../system/checkProgram.ts';
import { LocalProcesses } from '../../../system/localProcesses.ts';
import type { Clock } from '../../../system/ports.ts';
import { isProgram, programInPath } from '../../../system/processes.ts';
import { pollUntil } from '../../../system/retry.ts';
import { requireSuccess, runProgram } from '../../hosts/program.ts';
import type { NodeControl, NodeLocation } from '../cluster.ts';
import { nodeDirectory, ownDirectory } from './dataLayout.ts';
import { connectTo, findLockHolder } from './localEvidence.ts';
import { readMarker } from './marker.ts';
import * as scripts from './scripts.ts';

const STARTING = { forMs: 60_000, everyMs: 20 };
const GRACE_MS = 15_000;

interface LocalNode extends NodeLocation {
  readonly configFile?: string;
}

/**
 * Controls nodes that are processes on this machine, each started with its own Restate configuration file.
 */
export class LocalNodeControl implements NodeControl {
  readonly controlledBy = 'tool';
  readonly marker = readMarker;
  readonly locations: readonly LocalNode[];
  readonly #processes: LocalProcesses;
  readonly #clock: Clock;

  constructor(
    locations: readonly LocalNode[],
    { runDir, clock }: { readonly runDir: string; readonly clock: Clock },
  ) {
    this.locations = locations;
    this.#processes = new LocalProcesses(runDir, clock);
    this.#clock = clock;
  }

  async stop(node: NodeLocation, how: 'in order' | 'at once'): Promise<void> {
    // A node that has lost its metadata store waits for the store before it exits.
    await this.#processes.stop(node.name, how === 'in order' ? GRACE_MS : 0);
    const holder = node.dataDir && (await findLockHolder(ownDirectory(node.dataDir, node.name)));
    if (typeof holder === 'number')
      throw new PortError('unavailable', {
        subject: `restate ${node.name}`,
        message:
          `process ${holder}, which vlog-dr did not start, uses the node's directory. ` +
          'Stop that process first',
      });
  }

  async setMetadataAside(node: NodeLocation, runId: string): Promise<string> {
    return await scripts.setMetadataAside(runLocally, await findDirectory(node), runId);
  }

  async setPartitionsAside(node: NodeLocation, runId: string): Promise<void> {
    await scripts.setPartitionsAside(runLocally, await findDirectory(node), runId);
  }

  async setDataAside(node: NodeLocation, runId: string): Promise<void> {
    const dataDir = ownDirectory(dataDirOf(node), node.name);
    await scripts.setDataAside(runLocally, { dataDir, name: node.name }, runId);
  }

  async start(node: NodeLocation): Promise<void> {
    if ((await this.#processes.state(node.name)) === 'gone') await this.#spawn(node);
    const isListening = async () => (await connectTo(node.address)) === 'accepted';
    if (await pollUntil(this.#clock, STARTING, isListening)) return;
    throw new PortError('unavailable', {
      subject: `restate ${node.name}`,
      message:
        'the node was started but is not listening; ' +
        `see its output in ${this.#processes.output(node.name)}`,
    });
  }

  async #spawn(node: NodeLocation): Promise<void> {
    const configFile = this.locations.find(({ name }) => name === node.name)?.configFile;
    if (configFile === undefined)
      throw new DrError('E_CONFIG', {
        message: `No configuration file is set for Restate node ${node.name}. The node was not started.`,
        hint: 'Add `configFile` to its entry in `nodes`.',
      });
    await this.#processes.start(node.name, await serverProgram(), ['-c', configFile, '--no-logo']);
  }
}

async function runLocally(script: string): Promise<string> {
  return requireSuccess('sh', await runProgram(['sh', '-c', script]));
}

async function findDirectory(node: NodeLocation): Promise<scripts.RemoteDirectory> {
  const dataDir = await nodeDirectory(dataDirOf(node), node.name);
  return { dataDir, name: basename(dataDir) };
}

function dataDirOf({ name, dataDir }: NodeLocation): string {
  if (dataDir !== undefined) return dataDir;
  throw new DrError('E_CONFIG', {
    message: `No data directory is configured for Restate node ${name}. The node was not changed.`,
    hint: 'Add `dataDir` to its entry in `nodes`.',
  });
}

/**
 * Finds `restate-server`: in `VLOG_DR_RESTATE_SERVER`, then in an npm package beside vlog-dr or in the
 * current project, then in PATH. A package's binary is used directly, because stopping its launcher would
 * leave the server running. Throws `E_PROGRAM_MISSING`.
 */
export async function serverProgram(): Promise<string> {
  const { VLOG_DR_RESTATE_SERVER: wanted } = process.env;
  if (wanted !== undefined) return wanted;
  for (const from of [import.meta.url, join(process.cwd(), 'package.json')]) {
    const packaged = await packagedProgram(from);
    if (packaged !== undefined) return packaged;
  }
  const found = await programInPath(NAME);
  if (found !== undefined) return await withoutLauncher(found);
  throw new DrError('E_PROGRAM_MISSING', {
    message: 'Cannot find `restate-server`. Nothing was started.',
    hint: 'Install it: `npm install @restatedev/restate-server`, or put the binary into PATH.',
  });
}

/**
 * Returns the path of a `restate-server` that can start on this machine. Restate answers `--version` while it
 * parses its arguments, before it contacts anything.
 */
export async function checkServerProgram(): Promise<string> {
  const program = await serverProgram();
  await checkProgram(program, ['--version']);
  return program;
}

const NAME = 'restate-server';

/** If `program` is the launcher of the npm package, returns the binary that it would start. */
export async function withoutLauncher(program: string): Promise<string> {
  const file = await realpath(program);
  return (/\.[cm]?js$/.test(file) ? await packagedProgram(file) : undefined) ?? program;
}

async function packagedProgram(from: string): Promise<string | undefined> {
  const require = createRequire(from);
  try {
    const manifest = require.resolve(
      `@restatedev/restate-server-${process.platform}-${process.arch}/package.json`,
    );
    const program = join(dirname(manifest), 'bin', NAME);
    return (await isProgram(program)) ? program : undefined;
  } catch {
    return undefined;
  }
}
