import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { asFailure, DrError, NOTHING_CHANGED, PortError } from '../../../core/errors.ts';
import { listOf } from '../../../core/text.ts';
import { translated } from '../../../log/metastore/etcd/failures.ts';
import {
  copyUnpublished,
  exists,
  handOver,
  makeDirectory,
  orMissing,
  publish,
} from '../../../system/durableFile.ts';
import { replaceFile } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import type { LogTail, NonVoter, SurvivorCopy, SurvivorSource } from '../admin.ts';
import { findMember } from '../hosts/memberHosts.ts';
import type { Voter } from '../memberList/memberList.ts';
import { RejectedCopy } from '../privateProcess.ts';
import type { EtcdCalls } from './cluster.ts';
import type { Closable, Engine, EtcdAdminOptions } from './options.ts';
import { damagedSnapshot } from './private/boltFile.ts';
import type { SurvivorState } from './private/carryOver.ts';
import {
  type DatabaseSummary,
  databaseFile,
  readOtherKeys,
  readWriteHistory,
  summarizeDatabase,
} from './private/database.ts';
import { commitTail } from './private/logTail.ts';
import { type PrivateContext, withIsolated } from './private/server.ts';
import { checkSnapshotFile, hasChecksum, restoreSnapshot, saveSnapshot } from './private/snapshots.ts';

export interface CopyContext extends EtcdAdminOptions {
  /** Every write of a register includes such a key. */
  isRegisterKey(key: string): boolean;
  /** Chooses the etcd on this machine that can open data of this version. */
  chooseEtcd(dataVersion?: string): Promise<PrivateContext>;
}

/** A file MetaStore has no `state`. */
export type EtcdCopy = SurvivorCopy & { readonly state?: SurvivorState };

/** The file beside a copy that records what its snapshot does not show. */
const ORIGINAL = 'original.json';
const originalSchema = z.object({
  v2Keys: z.array(z.string()),
  /** The version of a data directory, before this machine's etcd may have upgraded it. */
  version: z.string().exactOptional(),
  isLearner: z.boolean().exactOptional(),
  logTail: z.object({ term: z.number(), unconfirmed: z.number() }).exactOptional(),
  /** etcd forgets the other members when it is started on a data directory by force. */
  learners: z.array(z.object({ name: z.string(), address: z.string() })).exactOptional(),
  voters: z
    .array(z.object({ name: z.string(), address: z.string(), clientUrl: z.string().exactOptional() }))
    .exactOptional(),
});
const v2ListingSchema = z.object({ node: z.object({ nodes: z.array(z.object({ key: z.string() })) }) });

/** The identity of a temporary copy. No real cluster ever uses it. */
const COPY = { name: 'copy', peerUrl: 'http://127.0.0.1:1', token: 'a-copy-to-look-at' } as const;

/** The facts that are read from a data directory before etcd is started on it. */
interface Recorded {
  readonly version?: string | undefined;
  readonly logTail?: LogTail | undefined;
  readonly learners?: readonly NonVoter[] | undefined;
  readonly voters?: readonly Voter[] | undefined;
}

interface CopyOptions {
  readonly mayBeFile: boolean;
  /** Copies the data directory from the host of a member that cannot serve a snapshot. */
  readonly fetch?: ((to: string) => Promise<void>) | undefined;
}

/**
 * Copies a survivor into `dir`, as a snapshot (`survivor.db`) or, for a `file` MetaStore, as a directory
 * (`survivor`). The copy gets its final name last, so a copy with that name is complete. Returns the snapshot's
 * verified checksum, if it has one.
 */
export async function copySurvivor(
  options: CopyContext,
  calls: EtcdCalls,
  { origin, name, mayBeFile, fetch }: SurvivorSource & CopyOptions,
  dir: string,
): Promise<string | undefined> {
  const existing = await kindOfCopy(dir);
  if (existing === 'file') return undefined;
  if (existing === 'etcd') return await checkSnapshotFile(join(dir, 'survivor.db'));
  await makeDirectory(dir);
  const dataDir = join(dir, 'member');
  if (origin === 'member' && fetch !== undefined) {
    await rm(dataDir, { recursive: true, force: true });
    await fetch(dataDir);
    return await saveDirectory(options, dataDir, dir);
  }
  if (origin === 'member') {
    const { clientUrl } = findMember(options.members, name);
    await calls.assertServesSnapshots({ clientUrl });
    return await saveServer(await options.chooseEtcd(), clientUrl, dir);
  }
  await assertReadable(name);
  if (origin === 'snapshot') {
    // A truncated file also has a wrong checksum, but only its contents show the cause.
    await summarizeDatabase(name);
    const checksum = await checkSnapshotFile(name);
    await copyDirectory(name, join(dir, 'survivor.db'));
    return checksum;
  }
  if (mayBeFile && (await isFileMetaStore(name))) {
    await copyDirectory(name, join(dir, 'survivor'));
    return undefined;
  }
  await assertEtcdData(name);
  await assertNotOpen(name);
  await rm(dataDir, { recursive: true, force: true });
  await copyDirectory(name, dataDir);
  return await saveDirectory(options, dataDir, dir);
}

/** Turns a private copy of a member's data directory into a snapshot in `dir`. */
async function saveDirectory(
  options: CopyContext,
  dataDir: string,
  dir: string,
): Promise<string | undefined> {
  // etcd may be able to replace an unreadable database with a snapshot that the member had received.
  const summary = await summarizeDatabase(databaseFile(dataDir)).catch(asFailure);
  const { version, learners, voters }: Recorded = summary instanceof Error ? {} : summary;
  const logTail = await commitTail(dataDir, options.isRegisterKey);
  const save = async (dataVersion: string | undefined): Promise<string | undefined> => {
    const context = await options.chooseEtcd(dataVersion);
    return await withIsolated(context, { ...COPY, dataDir, forced: true }, ({ clientUrl }) =>
      saveServer(context, clientUrl, dir, { version: dataVersion, learners, voters, logTail }),
    );
  };
  const saving = save(version).catch((error: unknown) => {
    const logged = findLoggedVersion(error);
    if (logged === undefined) throw error;
    return save(logged);
  });
  const checksum = await saving.catch(async (error: unknown) => {
    if (!isLearnerPanic(error)) throw explainRejection(error, summary);
    await replaceFile(join(dir, ORIGINAL), JSON.stringify({ v2Keys: [], version, isLearner: true }));
    await publish(databaseFile(dataDir), join(dir, 'survivor.db'));
    return undefined;
  });
  await rm(dataDir, { recursive: true, force: true });
  return checksum;
}

/**
 * A member that was killed just after its cluster was founded or upgraded has the new version only in its log. An older
 * etcd names that version when it refuses to start.
 */
function findLoggedVersion(error: unknown): string | undefined {
  if (!(error instanceof RejectedCopy)) return undefined;
  return /"determined-cluster-version":"([\d.]+)"/.exec(error.message)?.[1];
}

/**
 * etcd panics if a learner is forced to form a cluster by itself, although its database is intact. So does a voter
 * that was killed before it had recorded its promotion.
 */
function isLearnerPanic(error: unknown): boolean {
  return error instanceof RejectedCopy && error.message.includes('removed all voters');
}

function explainRejection(error: unknown, summary: DatabaseSummary | Error): unknown {
  if (!(error instanceof RejectedCopy)) return error;
  // The data is intact, so it must not count as damaged.
  if (/disallowed (custom content in v2store|v2 WAL)/.test(error.message))
    return new PortError('unavailable', {
      subject: error.subject,
      message:
        'etcd 3.6 cannot open this data directory, because it has keys or requests of the v2 API. ' +
        'Add a directory with etcd 3.5 to PATH, or give `--snapshot DIR/member/snap/db`',
      isTransient: false,
    });
  // etcd reports a damaged database only with a stack trace.
  if (summary instanceof DrError && summary.code === 'E_BAD_SNAPSHOT')
    return damagedSnapshot(databaseFile(''), String(summary.context.reason));
  return error;
}

async function saveServer(
  context: PrivateContext,
  clientUrl: string,
  dir: string,
  recorded: Recorded = {},
): Promise<string | undefined> {
  const v2Keys = await listV2Keys(context, clientUrl);
  await replaceFile(join(dir, ORIGINAL), JSON.stringify({ v2Keys, ...recorded }));
  return await saveSnapshot(context, clientUrl, join(dir, 'survivor.db'));
}

/** A member answers this request without a majority, and with status 404 if the v2 API is disabled. */
async function listV2Keys(options: EtcdAdminOptions, clientUrl: string): Promise<string[]> {
  const gateway = options.openGateway(clientUrl);
  const listing = translated('list v2 keys', () => gateway.get(clientUrl, '/v2/keys/?sorted=true'));
  const { status, text } = await listing.finally(() => gateway.close());
  // The v2 API has its own users. A site that has set them up uses that API.
  if (status === 401) return ['/'];
  return tryDecodeJson(v2ListingSchema, text)?.node.nodes.map(({ key }) => key) ?? [];
}

async function readOriginal(dir: string): Promise<z.infer<typeof originalSchema>> {
  const text = await readText(join(dir, ORIGINAL)).catch(orMissing);
  return tryDecodeJson(originalSchema, text ?? '') ?? { v2Keys: [] };
}

/**
 * Reads the copy in `dir`. An etcd snapshot is restored into a temporary directory and queried there, so the
 * copy is not modified.
 */
export async function readCopy<Registers extends Closable, Held extends object>(
  options: CopyContext,
  engine: Engine<Registers, Held>,
  dir: string,
): Promise<EtcdCopy & Held> {
  const readAndClose = (registers: Registers) => engine.read(registers).finally(() => registers.close());
  if (engine.openFile !== undefined && (await kindOfCopy(dir)) === 'file') {
    const { held, problems } = await readAndClose(await engine.openFile(join(dir, 'survivor')));
    return { engine: 'file', otherKeys: 0, sound: problems.length === 0, problems, ...held };
  }
  const snapshot = join(dir, 'survivor.db');
  const summary = await summarizeDatabase(snapshot);
  const context = await options.chooseEtcd(summary.version);
  const dataDir = join(dir, 'looked-at');
  await restoreSnapshot(context, snapshot, { ...COPY, dataDir });
  return await withIsolated(context, { ...COPY, dataDir }, async (etcd) => {
    const alarms = await etcd.unblock();
    const registers = engine.openRegisters([etcd.clientUrl]);
    const { held, problems, keys = 0 } = await readAndClose(registers);
    const [{ revision }, all, ours] = await Promise.all([
      etcd.status(),
      etcd.count(),
      engine.prefix === undefined ? keys : etcd.count(engine.prefix),
    ]);
    const state = { ...summary, alarms, ...(await readOriginal(dir)) };
    return {
      engine: 'etcd' as const,
      nonVoters: state.learners,
      voters: state.voters,
      revision: String(revision),
      logTail: state.logTail,
      sound: problems.length === 0,
      otherKeys: all - ours,
      ...(all > ours && { writes: await readWriteHistory(snapshot) }),
      ...(engine.prefix !== undefined && (await readOtherKeys(snapshot, engine.prefix))),
      problems: listOf(
        !hasChecksum(summary.sizeBytes) && 'It has no checksum, so its integrity cannot be verified.',
        ...problems,
      ),
      state,
      ...held,
    };
  }).finally(() => rm(dataDir, { recursive: true, force: true }));
}

export async function kindOfCopy(dir: string): Promise<'etcd' | 'file' | undefined> {
  if (await exists(join(dir, 'survivor.db'))) return 'etcd';
  return (await exists(join(dir, 'survivor'))) ? 'file' : undefined;
}

/** Returns a text that is the same only for copies with the same contents. */
export async function identifyCopy(dir: string, checksum: string): Promise<string> {
  return JSON.stringify([checksum, await readOriginal(dir)]);
}

export async function copyDirectory(from: string, to: string): Promise<void> {
  const half = `${to}.new`;
  await rm(half, { recursive: true, force: true });
  try {
    await copyUnpublished(from, half);
    await handOver(half);
    await publish(half, to);
  } catch (cause) {
    throw new DrError('E_DISK', {
      message: `Could not copy ${from} to ${half}. The original is intact.`,
      effect: NOTHING_CHANGED,
      cause,
    });
  }
}

async function isFileMetaStore(path: string): Promise<boolean> {
  return (await exists(join(path, 'metastore.json'))) || (await exists(join(path, 'logs')));
}

async function assertReadable(path: string): Promise<void> {
  if (await exists(path)) return;
  throw new DrError('E_USAGE', {
    message: `Cannot read ${path}. Nothing was done.`,
    hint: 'Check the path.',
  });
}

async function assertEtcdData(path: string): Promise<void> {
  if ((await exists(join(path, 'member', 'snap', 'db'))) && (await exists(join(path, 'member', 'wal'))))
    return;
  throw new DrError('E_USAGE', {
    message:
      `${path} is not the data directory of an etcd member (with member/snap and member/wal) ` +
      'or of a file MetaStore. Nothing was done.',
    hint:
      'If the member has a separate --wal-dir, copy that directory to member/wal. ' +
      'Use --snapshot for a file made by `etcdctl snapshot save`, or for a single member/snap/db file.',
  });
}

/** A copy of a directory that etcd is writing to would be inconsistent. */
async function assertNotOpen(path: string): Promise<void> {
  const [{ ino }, locks] = await Promise.all([
    stat(join(path, 'member', 'snap', 'db')),
    readText('/proc/locks').catch(() => ''),
  ]);
  if (!locks.split('\n').some((line) => line.includes(`:${ino} `) && line.includes('WRITE'))) return;
  throw new DrError('E_STORE_LOCKED', {
    message: `An etcd process is running on ${path}, so a copy would be inconsistent.`,
    hint:
      'A member that responds is read through its address. ' +
      'If a member does not respond because it is waiting for a majority, stop it first.',
  });
}
