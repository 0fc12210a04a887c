import { join, resolve } from 'node:path';
import { decodeJson } from '../../core/codec/chain.ts';
import { shellText } from '../../core/commandLine.ts';
import { zoneOf } from '../../core/durability.ts';
import { DrError } from '../../core/errors.ts';
import { makeDirectory } from '../../system/durableFile.ts';
import { replaceFile } from '../../system/files.ts';
import { readText } from '../../system/input.ts';
import type { Clock } from '../../system/ports.ts';
import { type SandboxState, sandboxStateSchema } from './results.ts';

/** A sandbox on disk. Any later command can find all of its processes from this directory. */
export interface Sandbox {
  readonly dir: string;
  readonly state: SandboxState;
}

/** A sandbox of any engine whose members can be started. */
export interface Startable {
  readonly sandbox: Sandbox;
  readonly clock: Clock;
  /** Starts a member at its own address, and waits until it responds. */
  start(id: string): Promise<void>;
}

export const paths = {
  state: (dir: string) => join(dir, 'sandbox.json'),
  config: (dir: string) => join(dir, 'vlog-dr.yaml'),
  counters: (dir: string) => join(dir, 'counters.json'),
  ledger: (dir: string) => join(dir, 'bank.json'),
  acked: (dir: string) => join(dir, 'acked.jsonl'),
  runState: (dir: string) => join(dir, 'state'),
  logServerData: (dir: string, id: string) => join(dir, 'data', id),
  metaStore: (dir: string) => join(dir, 'metastore'),
  metaStoreCopy: (dir: string) => join(dir, 'metastore-copy'),
  /** The configuration of the second control plane, which uses the copy of the MetaStore. */
  otherConfig: (dir: string) => join(dir, 'other.yaml'),
  /** The sandbox of a drill's standby. */
  standby: (dir: string) => join(dir, 'standby'),
  processes: (dir: string) => join(dir, 'run'),
  process: (dir: string, id: string) => join(dir, 'run', `${id}.json`),
  output: (dir: string, id: string) => join(dir, 'output', `${id}.txt`),
} as const;

/** Throws `E_USAGE` when there is no sandbox in the directory. */
export async function openSandbox(directory: string): Promise<Sandbox> {
  const dir = resolve(directory);
  const text = await readText(paths.state(dir)).catch((cause: unknown) => {
    throw new DrError('E_USAGE', {
      message: `There is no sandbox in ${dir}. Nothing was done.`,
      hint: `Make one with \`vlog-dr sandbox up --dir ${shellText([directory])}\`.`,
      context: { dir },
      cause,
    });
  });
  const decoded = decodeJson(sandboxStateSchema, text);
  if (decoded.ok) return { dir, state: decoded.value };
  throw new DrError('E_USAGE', {
    message:
      `${paths.state(dir)} is damaged or was written by another version. ` +
      'Nothing was done; processes of the sandbox may be running.',
    hint: `Their process ids are in ${join(dir, 'run')}.`,
    context: { dir },
  });
}

export async function saveSandbox({ dir, state }: Sandbox): Promise<void> {
  for (const name of ['run', 'output', 'data', 'state']) await makeDirectory(join(dir, name));
  await replaceFile(paths.state(dir), `${JSON.stringify(state, undefined, 2)}\n`);
}

export function urlOf(port: number): string {
  return `http://127.0.0.1:${port}`;
}

/** Returns the data directory of a MetaStore member. If the store has several members, each has its own. */
export function metaStoreDataOf({ dir, state }: Sandbox, id: string): string {
  return state.metaStore.kind === 'file' ? paths.metaStore(dir) : join(paths.metaStore(dir), id);
}

type MemberKind = 'logServer' | 'metaStore' | 'zookeeper' | 'service';

/** Returns the data directory of any member except the application's service, which has none. */
export function memberDataDir(sandbox: Sandbox, id: string): string {
  const isMetaStore = requireMember(sandbox, id) === 'metaStore';
  return isMetaStore ? metaStoreDataOf(sandbox, id) : paths.logServerData(sandbox.dir, id);
}

/**
 * Returns the ids of all members: the application's service, the LogServers, and the MetaStore and ZooKeeper
 * members.
 */
export function memberIds({ state }: Sandbox): string[] {
  const services = state.restate === undefined ? [] : [state.restate.counters];
  const ensemble = state.zookeeper?.members ?? [];
  return [...services, ...state.logServers, ...state.metaStore.members, ...ensemble].map((one) => one.id);
}

/** Returns the kind of a member. Throws `E_UNKNOWN_SERVER` if the sandbox has no such member. */
export function requireMember(sandbox: Sandbox, id: string): MemberKind {
  const { state } = sandbox;
  if (state.logServers.some((server) => server.id === id)) return 'logServer';
  if (state.metaStore.members.some((member) => member.id === id)) return 'metaStore';
  if (state.zookeeper?.members.some((member) => member.id === id)) return 'zookeeper';
  if (state.restate?.counters.id === id) return 'service';
  const known = memberIds(sandbox);
  throw new DrError('E_UNKNOWN_SERVER', {
    message: `The sandbox has no ${id}; it has ${known.join(', ')}. Nothing was done.`,
    hint: '`vlog-dr sandbox status` shows them.',
    context: { id, known },
  });
}

/**
 * Returns the LogServers of a zone, which may be named with or without its region. Throws `E_USAGE` if there
 * are none.
 */
export function serversOfZone({ state }: Sandbox, zone: string): string[] {
  const zones = [...new Set(state.logServers.map((server) => zoneOf(server.location)))];
  const wanted = zones.find((one) => one === zone || one.endsWith(`/${zone}`));
  if (wanted !== undefined)
    return state.logServers.filter((one) => zoneOf(one.location) === wanted).map((one) => one.id);
  throw new DrError('E_USAGE', {
    message: `The sandbox has no zone ${zone}; it has ${zones.join(', ')}. Nothing was done.`,
    hint: '`sandbox up --zones N` spreads the servers over zones.',
  });
}
