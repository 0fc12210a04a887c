import { isIP } from 'node:net';
import type { MemberConfig } from '../../../config/members.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { Chain } from '../../../core/native/chain.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import type { EtcdGateway } from '../../../log/metastore/etcd/gateway.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';
import type { Runtime } from '../../../system/ports.ts';
import type { Wait } from '../../hosts/wait.ts';
import type { MemberHosts, MemberHostsOptions } from '../hosts/memberHosts.ts';
import type { Run } from '../workDir.ts';

/**
 * The part of the etcd driver that sends a request to one specific member. It rejects with an error whose
 * message gives the cause, and whose `reason` is `denied` if credentials or certificates are refused.
 */
export type Gateway = Pick<EtcdGateway, 'ask' | 'get' | 'close'>;

/**
 * The engine whose registers the etcd holds. It defines how to open the registers and how to read a copy of
 * them.
 */
export interface Engine<Registers extends Closable, Held extends object> {
  /**
   * The key prefix of the engine's registers. If absent, `read` reports how many keys belong to the
   * registers.
   */
  readonly prefix?: string;
  openRegisters(endpoints: readonly string[]): Registers;
  /** Reads as much as possible, even of damaged registers. `problems` are full sentences. */
  read(registers: Registers): Promise<Found<Held>>;
  /** Opens a directory of the `file` MetaStore. Absent if the engine has no such store. */
  openFile?(dir: string): Promise<Registers>;
}

export interface Closable {
  close(): Promise<void>;
}

export interface Found<Held extends object> {
  readonly held: Held;
  readonly problems: readonly string[];
  /** The number of etcd keys that belong to these registers. */
  readonly keys?: number;
}

export interface EtcdAdminOptions extends Runtime {
  readonly members: readonly MemberConfig[];
  readonly user?: { readonly name: string; readonly password: string };
  /** The directory for the copies, isolated members and saved clusters of all runs. */
  readonly workDir: string;
  /** The directory that records the members' processes. Set if vlog-dr may start and stop them. */
  readonly localRunDir?: string;
  /** Used without `localRunDir`. */
  readonly openHosts?: (answers: MemberHostsOptions['answers']) => MemberHosts;
  /**
   * The configured request limit. Members that vlog-dr starts must accept the registers that the old ones
   * held.
   */
  readonly maxRequestBytes?: number;
  /** Each address needs its own gateway, because a user's token from one etcd is not valid on another. */
  openGateway(endpoint: string, timeoutMs?: number): Gateway;
  streamSnapshot(endpoint: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
}

export interface SavedCluster {
  readonly file: string;
  readonly token: string;
  /** All members that start from the file. */
  readonly founders: readonly MemberConfig[];
}

/** A learner that the cluster has accepted. */
export interface Joining {
  readonly clusterId: string;
  readonly memberId: string;
  /** The members of the cluster, including the learner. */
  readonly members: readonly MemberConfig[];
}

/**
 * Starts and stops members, on this machine or on their own hosts. A call that moves old data aside returns
 * its new location, if that is known.
 */
export interface MemberControl {
  /** How to wait for a member that was started. */
  patience(member: MemberConfig): Pick<Wait, 'forMs' | 'diagnose' | 'advice'>;
  /** Whether the member's process is known to have exited. */
  hasEnded(member: MemberConfig): Promise<boolean>;
  /**
   * Stops any old member and moves its data aside, before the member is added. If this is absent,
   * `startJoining` does both.
   */
  clear?(member: MemberConfig, run: Run): Promise<string | undefined>;
  /** Replaces any old member with one that starts from the saved cluster. */
  startRestored(member: MemberConfig, run: Run, saved: SavedCluster): Promise<string | undefined>;
  /** Starts an empty member that joins the existing ones. */
  startJoining(member: MemberConfig, run: Run, joining: Joining): Promise<string | undefined>;
}

export function initialCluster(members: readonly MemberConfig[]): string {
  return members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
}

/** The flags that every member is started with, whatever data it starts from. */
export function memberFlags(member: MemberConfig, dataDir: string): string[] {
  const { name, clientUrl, peerUrl } = member;
  return [
    ...['--name', name, '--data-dir', dataDir],
    ...['--listen-client-urls', toListenUrl(clientUrl), '--advertise-client-urls', clientUrl],
    ...['--listen-peer-urls', toListenUrl(peerUrl), '--initial-advertise-peer-urls', peerUrl],
    ...tlsFlags(member),
  ];
}

/**
 * etcd can advertise a DNS name, but listens only on an IP address or `localhost`. For a name, it gets every
 * interface.
 */
function toListenUrl(url: string): string {
  const { hostname } = new URL(url);
  if (hostname === 'localhost' || isIP(hostname.replace(/^\[|\]$/g, '')) !== 0) return url;
  return url.replace(/(?<=\/\/)[^:/]+/, '0.0.0.0');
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

/** Returns every readable chain. For a damaged register it returns the newest intact value. */
export async function chainsIn(store: MetaStore): Promise<{ chains: Chain[]; problems: string[] }> {
  const chains: Chain[] = [];
  const problems: string[] = [];
  for (const logId of await store.list()) {
    const found = await attempt(() => store.get(logId), 'corrupt');
    if (isPortError(found)) problems.push(`The register of log ${logId} is damaged: ${found.message}.`);
    const chain = isPortError(found) ? await newestReadable(store, logId) : found;
    if (chain !== undefined) chains.push(chain);
  }
  return { chains, problems };
}

/** The last value before the damage. It is valid evidence, because the register once held it. */
async function newestReadable(store: MetaStore, logId: Chain['logId']): Promise<Chain | undefined> {
  let newest: Chain | undefined;
  await attempt(async () => {
    for await (const chain of store.history(logId)) newest = chain;
  });
  return newest;
}

/**
 * Reads all of Restate's registers. They are only usable as a set, so one damaged register invalidates the
 * copy.
 */
export async function registersIn(
  store: RegisterStore,
): Promise<{ registers: RegisterSet; problems: string[] }> {
  const registers = await attempt(() => store.readAll(), 'corrupt');
  if (!isPortError(registers)) return { registers, problems: [] };
  return { registers: new Map(), problems: [`Its registers are damaged: ${registers.message}.`] };
}
