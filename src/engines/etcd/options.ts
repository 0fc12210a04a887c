import type { Chain } from '../../core/chain.ts';
import { attempt, isPortError, PortError } from '../../core/errors.ts';
import type { RegisterSet } from '../../core/registerSet.ts';
import type { MetaStore } from '../../log/MetaStore.ts';
import type { EtcdGateway } from '../../log/metastore/etcd/gateway.ts';
import type { RegisterStore } from '../../log/RegisterStore.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import type { MemberConfig } from '../MetaStoreAdmin.ts';

/**
 * What another driver knows how to do: ask one very member. Rejects with an error whose message says why, and whose
 * `reason` is `denied` when credentials or certificates are refused.
 */
export type Gateway = Pick<EtcdGateway, 'ask' | 'close'>;

/** Whose registers are in the etcd: how they are opened, and what a copy of them is read into. */
export interface Engine<Registers extends Closable, Held extends object> {
  /** Where its registers lie in etcd; absent: they are told apart by what is read. */
  readonly prefix?: string;
  openRegisters(endpoints: readonly string[]): Registers;
  /** Also of damaged ones what can be read: `problems` are whole sentences. */
  read(registers: Registers): Promise<Found<Held>>;
  /** A directory of the `file` MetaStore; absent where the engine has none. */
  openFile?(dir: string): Promise<Registers>;
}

export interface Closable {
  close(): Promise<void>;
}

export interface Found<Held extends object> {
  readonly held: Held;
  readonly problems: readonly string[];
  /** Of etcd's keys so many are these registers'. */
  readonly keys?: number;
}

export interface EtcdAdminOptions {
  readonly members: readonly MemberConfig[];
  /** For `etcdctl`, as `ETCDCTL_…`. Holds a password perhaps; given to no other process. */
  readonly credentials: Readonly<Record<string, string>>;
  /** Copies, the isolated member and saved clusters of all runs. */
  readonly workDir: string;
  /** Where the processes of all members are on record, when this tool may start and stop them. */
  readonly localRunDir?: string;
  /** One for each address: what one etcd says of a user's token is nothing to another. */
  openGateway(endpoint: string): Gateway;
  readonly clock: Clock;
  readonly reporter: Reporter;
}

/** A run's own directory, and where a member's old data is put. */
export interface RunPaths {
  readonly runId: string;
  readonly dir: string;
}

/** Who does what on the hosts: this tool, where all members are processes of this machine; else people. */
export interface MemberControl {
  readonly whose: 'tool' | 'operator';
  /** How long the effect is waited for. */
  readonly patienceMs: number;
  /** Whether it is seen here that the member's process has ended. People's hosts are not seen. */
  hasEnded(member: MemberConfig): Promise<boolean>;
  /** Nothing of an older cluster runs on the member's addresses, and its data is out of the way. Answers where. */
  clear(member: MemberConfig, run: RunPaths): Promise<string | undefined>;
  /** The saved cluster, restored into the member's data directory. */
  startFirst(
    member: MemberConfig,
    run: RunPaths,
    saved: { readonly file: string; readonly token: string },
  ): Promise<void>;
  /** An empty member that joins those who are there. */
  startJoining(member: MemberConfig, run: RunPaths, all: readonly MemberConfig[]): Promise<void>;
}

export function initialCluster(members: readonly MemberConfig[]): string {
  return members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
}

/** As every member is started, whatever it starts from. */
export function memberFlags(member: MemberConfig, dataDir: string): string[] {
  const { name, clientUrl, peerUrl } = member;
  return [
    ...['--name', name, '--data-dir', dataDir],
    ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
    ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
    ...tlsFlags(member),
  ];
}

function tlsFlags({ tls, clientUrl, peerUrl }: MemberConfig): string[] {
  if (tls === undefined) return [];
  const { certFile, keyFile, caFile, peerCertFile, peerKeyFile, peerCaFile } = tls;
  const authority = (prefix: string, file: string | undefined) =>
    file === undefined ? [] : [`--${prefix}trusted-ca-file`, file, `--${prefix}client-cert-auth`];
  return [
    ...(clientUrl.startsWith('https:')
      ? ['--cert-file', certFile, '--key-file', keyFile, ...authority('', caFile)]
      : []),
    ...(peerUrl.startsWith('https:')
      ? ['--peer-cert-file', peerCertFile, '--peer-key-file', peerKeyFile, ...authority('peer-', peerCaFile)]
      : []),
  ];
}

/** Every chain that can be read; of a damaged register its newest sound value. */
export async function chainsIn(store: MetaStore): Promise<{ chains: Chain[]; problems: string[] }> {
  const chains: Chain[] = [];
  const problems: string[] = [];
  for (const logId of await store.list()) {
    try {
      const chain = await store.get(logId);
      if (chain !== undefined) chains.push(chain);
    } catch (error) {
      if (!(error instanceof PortError) || error.failure !== 'corrupt') throw error;
      problems.push(`The register of log ${logId} is damaged: ${error.message}.`);
      const older = await newestReadable(store, logId);
      if (older !== undefined) chains.push(older);
    }
  }
  return { chains, problems };
}

/** The last value before the damage: it was the register once, which is all that evidence has to be. */
async function newestReadable(store: MetaStore, logId: Chain['logId']): Promise<Chain | undefined> {
  let newest: Chain | undefined;
  try {
    for await (const chain of store.history(logId)) newest = chain;
  } catch (error) {
    if (!(error instanceof PortError)) throw error;
  }
  return newest;
}

/** All registers of Restate. They are only good together: one that is damaged spoils the copy. */
export async function registersIn(
  store: RegisterStore,
): Promise<{ registers: RegisterSet; problems: string[] }> {
  const registers = await attempt(() => store.readAll(), 'corrupt');
  if (!isPortError(registers)) return { registers, problems: [] };
  return { registers: new Map(), problems: [`Its registers are damaged: ${registers.message}.`] };
}
