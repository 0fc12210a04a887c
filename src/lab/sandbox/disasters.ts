import { cp, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { parseYaml } from '../../config/yaml.ts';
import { shellText } from '../../core/commandLine.ts';
import { DrError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { INPUT_LIMITS } from '../../core/limits.ts';
import { type Entry, lastSegment } from '../../core/native/chain.ts';
import type { LogletState } from '../../core/native/logletState.ts';
import { logContext, requireRegister } from '../../engines/native/cluster.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { reconfigure } from '../../log/client/reconfigure/reconfigure.ts';
import { openStore, openStoreReadOnly, owner, ownership } from '../../log/server/lmdb/open.ts';
import { exists } from '../../system/durableFile.ts';
import { replaceFile } from '../../system/files.ts';
import { readBytes, readText } from '../../system/input.ts';
import { systemRandom } from '../../system/machine.ts';
import { freePorts } from '../../system/network.ts';
import { withMethods } from '../../system/ports.ts';
import { paths, type Sandbox, urlOf } from './layout.ts';
import { type SandboxAccess, startLogServerMember, startMetaStoreMember } from './members.ts';
import { METASTORES } from './metaStores.ts';
import { answers, killProcess, startProcess } from './processes.ts';
import type { CopiedMetaStore, Corrupted, Stranded } from './results.ts';

/**
 * Simulates silent disk corruption. Kills the server, flips bits in its oldest entries of a log in the data
 * file, and restarts it. The damage goes unnoticed until the entries are read.
 */
export async function corruptEntries(
  access: SandboxAccess,
  request: { readonly server: string; readonly logId: LogId; readonly entries: number },
): Promise<Corrupted> {
  const { sandbox, clock } = access;
  const { server, logId } = request;
  await killProcess(sandbox, server, clock);
  const dataDir = paths.logServerData(sandbox.dir, server);
  await applyJournal(dataDir);
  const found = await oldestEntries(dataDir, logId, request.entries);
  const positions = found.length === 0 ? [] : await flipBits(join(dataDir, 'data.mdb'), found);
  await startLogServerMember(access, server);
  if (positions.length > 0) return { dir: sandbox.dir, server, logId, positions };
  throw new DrError('E_USAGE', {
    message:
      `${server} holds no entry of log ${logId} that could be damaged. ` +
      'The server was restarted, and its data is unchanged.',
    hint: '`vlog-dr assess` shows which servers have copies of which log.',
  });
}

/** Opening the store moves a killed server's newest entries from its journal into the data file. */
async function applyJournal(dataDir: string): Promise<void> {
  const { status, close } = await openStoreReadOnly(dataDir, owner);
  await close();
  const store = await openStore({
    ...status,
    dataDir,
    format: false,
    owner: await ownership(),
    random: systemRandom(),
  });
  await store.close();
}

async function oldestEntries(dataDir: string, logId: LogId, count: number): Promise<Entry[]> {
  const store = await openStoreReadOnly(dataDir, owner);
  try {
    const found: Entry[] = [];
    const copies: LogletState[] = [];
    for await (const item of store.inventory({ logId })) if (item.item === 'loglet') copies.push(item.state);
    copies.sort((a, b) => (a.firstHeld < b.firstHeld ? -1 : 1));
    for (const { firstHeld: from, localTail: to, descriptor } of copies) {
      const answer = await store.read({ logletId: descriptor.logletId, from, to, uncommitted: true });
      if (answer.ok) found.push(...answer.value.entries.filter(({ payload }) => payload.length > 0));
      if (found.length >= count) break;
    }
    // Copy the payloads out of the store's memory before the store is closed.
    return found.slice(0, count).map((one) => ({ ...one, payload: Buffer.from(one.payload) }));
  } finally {
    await store.close();
  }
}

/**
 * Damages every occurrence of each payload in the file, because unused pages may still hold older copies of
 * it.
 */
async function flipBits(dataFile: string, entries: readonly Entry[]): Promise<Position[]> {
  const bytes = await readBytes(dataFile, INPUT_LIMITS.objectBytes);
  const file = await open(dataFile, 'r+');
  try {
    for (const { payload } of entries)
      for (let at = bytes.indexOf(payload); at >= 0; at = bytes.indexOf(payload, at + 1))
        await file.write(Uint8Array.of((bytes[at] ?? 0) ^ 0x10), 0, 1, at);
    await file.sync();
  } finally {
    await file.close();
  }
  return entries.filter(({ payload }) => bytes.indexOf(payload) >= 0).map(({ position }) => position);
}

/** The id of the process that serves the copy. `down` finds it like any other process. */
const COPY_ID = 'other';

/** Saves a copy of the current registers, which stands in for an old backup of the MetaStore's disk. */
export async function copyMetaStore({ sandbox }: SandboxAccess): Promise<CopiedMetaStore> {
  assertFileStore(sandbox);
  const copy = paths.metaStoreCopy(sandbox.dir);
  await rm(copy, { recursive: true, force: true });
  await cp(paths.metaStore(sandbox.dir), copy, { recursive: true });
  return { dir: sandbox.dir, copy };
}

/** Serves the copy at its own address, which creates a second control plane for the same servers. */
export async function serveCopy(access: SandboxAccess): Promise<CopiedMetaStore> {
  const { sandbox, clock } = access;
  const copy = await requireCopy(sandbox);
  const [port = 0] = await freePorts(1);
  const url = urlOf(port);
  await killProcess(sandbox, COPY_ID, clock);
  await startProcess(access, COPY_ID, {
    args: ['serve', 'metastore', '--dir', copy, '--port', String(port)],
    ready: () => answers(`${url}/v1/health`),
  });
  const config = paths.otherConfig(sandbox.dir);
  const settings = parseYaml(await readText(paths.config(sandbox.dir))) as Record<string, unknown>;
  await replaceFile(
    config,
    stringify({ ...settings, metaStore: { kind: 'file', endpoints: [url] }, stateDir: 'state-other' }),
  );
  return { dir: sandbox.dir, copy, url, config };
}

/** Stops the second control plane and keeps its registers. */
export async function stopCopy({ sandbox, clock }: SandboxAccess): Promise<void> {
  await killProcess(sandbox, COPY_ID, clock);
}

/** Restores the MetaStore from the copy, which reverts the registers to the time of the copy. */
export async function restoreCopy(access: SandboxAccess): Promise<void> {
  const { sandbox, clock } = access;
  const copy = await requireCopy(sandbox);
  const [member] = sandbox.state.metaStore.members;
  if (member === undefined) throw new Error('a sandbox without a MetaStore');
  await killProcess(sandbox, member.id, clock);
  await rm(paths.metaStore(sandbox.dir), { recursive: true, force: true });
  await cp(copy, paths.metaStore(sandbox.dir), { recursive: true });
  await startMetaStoreMember(access, member.id);
}

function assertFileStore({ state }: Sandbox): void {
  const { kind } = state.metaStore;
  const hint = METASTORES[kind === 'builtin' ? 'etcd' : kind].copyHint;
  if (hint === undefined) return;
  throw new DrError('E_USAGE', {
    message: 'Only a `file` MetaStore can be copied this way. Nothing was done.',
    hint,
  });
}

async function requireCopy(sandbox: Sandbox): Promise<string> {
  assertFileStore(sandbox);
  const copy = paths.metaStoreCopy(sandbox.dir);
  if (await exists(copy)) return copy;
  throw new DrError('E_USAGE', {
    message: 'The MetaStore of this sandbox was never copied. Nothing was done.',
    hint: `Run \`vlog-dr sandbox copy-metastore --dir ${shellText([sandbox.dir])}\` first.`,
  });
}

/** Simulates a client crash. It must not be mistaken for a MetaStore failure, which would be retried. */
class Died extends Error {}

/**
 * Simulates a client that crashes in the middle of a reconfiguration. Every step before the install runs on
 * the real servers, and no later step does. The log accepts no appends until another client finishes the
 * reconfiguration.
 */
export async function strandLog({ cluster }: Connection, logId: LogId): Promise<Stranded> {
  let orphan: LogletId | null = null;
  const dying = withMethods(cluster.metaStore, {
    compareAndSet: (_, __, chain) => {
      orphan = chain.segments.at(-1)?.logletId ?? null;
      return Promise.reject(new Died());
    },
  });
  const { logletId: sealed } = lastSegment(await requireRegister(cluster, logId));
  try {
    await reconfigure(logContext(cluster, logId, dying), {});
  } catch (error) {
    if (!(error instanceof Died)) throw error;
  }
  return { logId, sealed, orphan };
}
