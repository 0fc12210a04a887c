import { readdir, realpath, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { copyUnpublished, makeDirectory, publish, replaceFile } from '../../../system/durableFile.ts';

/** The subdirectory of `dataDir` that holds a server's snapshots, transaction logs and epochs. */
export const VERSION_DIR = 'version-2';

const STATE_FILE = /^(snapshot|log)\.([\da-f]+)(\.\w+)?$/;
/**
 * The start of the clock from which epochs are derived. They must stay below 2^31, which lasts until 2088.
 */
const EPOCH_ORIGIN_MS = Date.UTC(2020, 0, 1);
const EPOCH_MARGIN = 1_000;

export interface StateFile {
  readonly path: string;
  readonly name: string;
  readonly kind: string;
  readonly zxid: bigint;
}

/**
 * Lists the snapshots and transaction logs in a data directory, or in its `version-2` if that is given
 * instead.
 */
export async function listStateFiles(dataDir: string): Promise<StateFile[]> {
  for (const dir of [join(dataDir, VERSION_DIR), dataDir]) {
    const files = parseStateFiles((await readdir(dir).catch(() => [])).map((name) => join(dir, name)));
    if (files.length > 0) return files;
  }
  return [];
}

/** Returns the snapshots and transaction logs among these paths, oldest first. */
export function parseStateFiles(paths: readonly string[]): StateFile[] {
  const files = paths.flatMap((path) => {
    const [name, kind, zxid] = STATE_FILE.exec(basename(path)) ?? [];
    return name === undefined || kind === undefined ? [] : [{ path, name, kind, zxid: BigInt(`0x${zxid}`) }];
  });
  return files.sort((a, b) => Number(a.zxid - b.zxid));
}

/** Creates `<dataDir>/version-2` atomically and durably, from the files to copy and the texts to write. */
export async function createVersionDir(
  dataDir: string,
  files: readonly Pick<StateFile, 'path' | 'name'>[],
  texts: Readonly<Record<string, string>> = {},
): Promise<void> {
  const partial = join(dataDir, `${VERSION_DIR}.partial`);
  await rm(partial, { recursive: true, force: true });
  await makeDirectory(partial);
  for (const { path, name } of files) await copyUnpublished(await realpath(path), join(partial, name));
  for (const [name, text] of Object.entries(texts)) await replaceFile(join(partial, name), text);
  await publish(partial, join(dataDir, VERSION_DIR));
}

/**
 * Chooses an epoch that is higher than that of every old member, including those that cannot be inspected.
 * ZooKeeper counts elections from zero, so an old epoch is far below the number of seconds since 2020. If the
 * old ensemble was itself created this way, its epoch has grown by one for each election since, which is
 * slower than the clock.
 */
export function chooseEpoch(nowMs: number, survivorZxid: bigint): number {
  const seconds = Math.floor((nowMs - EPOCH_ORIGIN_MS) / 1_000);
  const survivorEpoch = Number(survivorZxid >> 32n);
  return seconds > survivorEpoch ? seconds : survivorEpoch + EPOCH_MARGIN;
}

/**
 * Writes the initial data of a new ensemble: one complete snapshot, relabelled as the first transaction of
 * `epoch`.
 *
 * ZooKeeper has no cluster id, so the epoch is what fences the old members. A member with this data wins
 * every election against an old member and refuses to follow an old leader. The data includes no transaction
 * log, so a leader cannot mistake an old member's history for a prefix of its own, and replaces that member's
 * state with a full snapshot.
 */
export async function createSeed(dataDir: string, snapshot: StateFile, epoch: number): Promise<void> {
  const name = `snapshot.${(BigInt(epoch) << 32n).toString(16)}`;
  await rm(dataDir, { recursive: true, force: true });
  await createVersionDir(dataDir, [{ path: snapshot.path, name }], {
    currentEpoch: String(epoch),
    acceptedEpoch: String(epoch),
  });
}

/**
 * The name of a second copy of a seed's snapshot. A member that starts writes the snapshot again, in place and
 * without flushing it. If a power cut tears that file, ZooKeeper falls back to this earlier name.
 */
export function nameFallback({ zxid }: StateFile): string {
  return `snapshot.${(zxid - 1n).toString(16)}`;
}

/**
 * Removes the directory of a private server that has logged no write of its own, because a power cut during its
 * start may have torn its only snapshot. `original` is the directory from which it was copied.
 */
export async function removeUnlessWritten(dataDir: string, original: string | undefined): Promise<void> {
  const describeLogs = async (dir: string): Promise<string[]> => {
    const logs = (await listStateFiles(dir)).filter(({ kind }) => kind === 'log');
    return await Promise.all(logs.map(async ({ name, path }) => `${name} ${(await stat(path)).size}`));
  };
  const copied = original === undefined ? [] : await describeLogs(original);
  if ((await describeLogs(dataDir)).every((log) => copied.includes(log)))
    await rm(dataDir, { recursive: true, force: true });
}
