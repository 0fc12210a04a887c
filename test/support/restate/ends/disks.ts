import { readFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import type { Ledger } from '../../../../src/lab/sandbox/restate/bank/ledger.ts';
import { CliSandbox } from '../../cli.ts';
import { RestateSandbox } from '../../restate.ts';
import type { TrueLog } from './oracle.ts';
import type { Recovery, Scenario } from './scenario.ts';

/** The contents of `history.json`, which is saved beside the disks. */
export interface History {
  readonly scenario: Scenario;
  readonly restateVersion: string;
  readonly hasVqueues: boolean;
  /** The variables that select the Restate program and its options. */
  readonly env: Readonly<Record<string, string>>;
  /** The directory of the sandbox that made the history. Its configuration files contain this path. */
  readonly origin: string;
  readonly nodeIds: Readonly<Record<string, number>>;
  readonly truth: readonly TrueLog[];
  readonly ledger: Ledger;
}

export const ETCD_SNAPSHOT = 'etcd.db';
const OLDER = 'older';
/** The operator's `state` directory is left out, so that a recovery finds no chains there. */
const FILES = ['data', 'nodes', 'sandbox.json', 'vlog-dr.yaml'];

/** Saves the disks of a cluster whose nodes are dead, with its old backup and the output of its nodes. */
export async function saveDisks({ cli }: RestateSandbox, scenario: Scenario, disks: string): Promise<void> {
  for (const file of [...FILES, 'output']) await cp(cli.file(file), join(disks, file), { recursive: true });
  if (scenario.hasBackup) await cp(`${cli.dir}.repo`, join(disks, 'repository'), { recursive: true });
}

/** Copies the disks of running nodes, as a snapshot of their volumes would. */
export async function saveOlderDisks({ cli }: RestateSandbox, names: readonly string[], disks: string) {
  await cli.must(0, 'sandbox', 'pause', ...names);
  for (const name of names) await cp(cli.file('data', name), join(disks, OLDER, name), { recursive: true });
  await cli.must(0, 'sandbox', 'resume', ...names);
}

export function saveHistory(disks: string, history: History): Promise<void> {
  return writeFile(join(disks, 'history.json'), JSON.stringify(history, null, 1));
}

export function readHistory(disks: string): History {
  return JSON.parse(readFileSync(join(disks, 'history.json'), 'utf8'));
}

/** Copies saved disks into a new sandbox, and starts no process. The sandbox has the ports of the original. */
export async function restoreDisks(
  disks: string,
  { usesBackup, older = [] }: Recovery,
): Promise<RestateSandbox> {
  const { origin, ledger } = readHistory(disks);
  const cli = new CliSandbox(await mkdtemp(join(tmpdir(), 'vlog-dr-test-')));
  const edit = async (file: string, change: (text: string) => string) =>
    writeFile(cli.file(file), change(await readFile(cli.file(file), 'utf8')));
  for (const file of FILES) await cp(join(disks, file), cli.file(file), { recursive: true });
  for (const file of ['sandbox.json', 'vlog-dr.yaml', 'nodes/n1.toml', 'nodes/n2.toml', 'nodes/n3.toml'])
    await edit(file, (text) => text.replaceAll(origin, cli.dir));
  for (const name of older) {
    await rm(cli.file('data', name), { recursive: true });
    await cp(join(disks, OLDER, name), cli.file('data', name), { recursive: true });
  }
  for (const dir of ['output', 'run']) await mkdir(cli.file(dir));
  if (usesBackup) await cp(join(disks, 'repository'), `${cli.dir}.repo`, { recursive: true });
  else await edit('vlog-dr.yaml', (text) => stringify({ ...parse(text), repository: undefined }));
  return await RestateSandbox.open(cli, ledger);
}

/** Writes a copy of the configuration that lacks one node, and returns its path. */
export async function writeConfigWithout(sandbox: RestateSandbox, name: string): Promise<string> {
  const config = parse(await sandbox.cli.text('vlog-dr.yaml'));
  const nodes = config.nodes.filter((node) => node.name !== name);
  const addresses = nodes.map(({ address }) => address);
  await writeFile(sandbox.cli.file('outdated.yaml'), stringify({ ...config, nodes, addresses }));
  return sandbox.cli.file('outdated.yaml');
}
