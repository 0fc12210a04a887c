import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { z } from 'zod';
import { tryDecodeJson } from '../../../../core/codec/chain.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import { toArray } from '../../../../system/concurrency.ts';
import type { NonVoter, SurvivorCopy, WriteHistory } from '../../admin.ts';
import type { Voter } from '../../memberList/memberList.ts';
import { bytesIn, decodeFields, integerIn } from '../protobuf.ts';
import { BoltFile, damagedSnapshot } from './boltFile.ts';

/**
 * Reads etcd's database without starting etcd. That is necessary to choose the release that may open it, and
 * it keeps the comparison of a restore independent of the program that made the restore.
 */

export interface DatabaseSummary {
  readonly sizeBytes: number;
  /** The cluster's version, such as `3.5.0`. A cluster that never had a leader has none. */
  readonly version: string | undefined;
  readonly requiresLogin: boolean;
  readonly leases: number;
  readonly learners: readonly NonVoter[];
  readonly voters: readonly Voter[];
}

export function databaseFile(dataDir: string): string {
  return join(dataDir, 'member', 'snap', 'db');
}

export function summarizeDatabase(path: string): Promise<DatabaseSummary> {
  return BoltFile.with(path, 'r', async (file) => ({
    sizeBytes: file.sizeBytes,
    version: (await file.get('cluster', 'clusterVersion'))?.bytes.toString(),
    requiresLogin: await requiresLogin(file),
    leases: (await toArray(file.entries('lease'))).length,
    ...(await readMembers(file)),
  }));
}

/** A member that was added, but has never started, has no name. */
const memberSchema = z.object({
  name: z.string().min(1),
  peerURLs: z.array(z.string()),
  clientURLs: z.array(z.string()).default([]),
  isLearner: z.boolean().default(false),
});

async function readMembers(file: BoltFile): Promise<Pick<DatabaseSummary, 'learners' | 'voters'>> {
  const members = (await toArray(file.entries('members'))).flatMap(
    ({ value }) => tryDecodeJson(memberSchema, value.bytes.toString()) ?? [],
  );
  return {
    learners: members
      .filter(({ isLearner }) => isLearner)
      .map(({ name, peerURLs: [address = ''] }) => ({ name: `learner.${name}`, address })),
    voters: members
      .filter(({ isLearner }) => !isLearner)
      .map(({ name, peerURLs: [address = ''], clientURLs: [clientUrl] }) => ({
        name: `member.${name}`,
        address,
        ...omitUndefined({ clientUrl }),
      })),
  };
}

async function requiresLogin(file: BoltFile): Promise<boolean> {
  return (await file.get('auth', 'authEnabled'))?.bytes[0] === 1;
}

/**
 * Moves the last compaction of a database to `revision`, and etcd then continues from there. This has the effect
 * of `snapshot restore --bump-revision --mark-compacted`, which older releases such as Debian 12's lack.
 */
export function markCompacted(path: string, revision: bigint): Promise<void> {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64BE(revision);
  return BoltFile.with(path, 'r+', async (file) => {
    for (const key of ['finishedCompactRev', 'scheduledCompactRev']) {
      const value = await file.get('meta', key);
      if (value === undefined) throw damagedSnapshot(path, 'it records no compaction');
      await file.overwrite(value, bytes);
    }
  });
}

export interface Comparison {
  /** The number of keys in the survivor. */
  readonly keys: number;
  /** The keys, users and roles that are missing or different. */
  readonly differing: readonly string[];
  /** The keys that etcd has deleted because their lease ended. */
  readonly expired: readonly string[];
}

/**
 * Compares each key's value, revisions and lease, and the users and roles. A key with a later revision than
 * the survivor's is a register that the recovery wrote, because no other client knows the private etcd.
 */
export async function compareDatabases(survivor: string, result: string): Promise<Comparison> {
  const [before, after] = await Promise.all([
    BoltFile.with(survivor, 'r', readState),
    BoltFile.with(result, 'r', readState),
  ]);
  const differing: string[] = [];
  const expired: string[] = [];
  for (const [key, { checksum, lease }] of before.keys) {
    const found = after.keys.get(key);
    if (found !== undefined && (found.checksum === checksum || found.revision > before.revision)) continue;
    const hasExpired = found === undefined && lease !== undefined && !after.leases.has(lease);
    (hasExpired ? expired : differing).push(Buffer.from(key, 'latin1').toString());
  }
  for (const [name, checksum] of before.accounts)
    if (after.accounts.get(name) !== checksum) differing.push(name);
  return { keys: before.keys.size, differing, expired };
}

interface KeyState {
  readonly revision: bigint;
  readonly checksum: number;
  readonly lease: bigint | undefined;
}

/** The bucket `key` is ordered by revision. The revision of a deletion has one more byte than this. */
const REVISION_BYTES = 17;
const SUB_REVISION_OFFSET = 9;

/**
 * Reads the first write of each revision. It skips deletions, because the private etcd that saved the copy may
 * have let a lease expire.
 */
export function readWriteHistory(path: string): Promise<WriteHistory> {
  return BoltFile.with(path, 'r', async (file) => {
    const history = { revisions: [] as number[], checksums: [] as number[] };
    for await (const { key, value } of file.entries('key')) {
      if (key.length > REVISION_BYTES || key.readBigInt64BE(SUB_REVISION_OFFSET) > 0n) continue;
      history.revisions.push(Number(key.readBigInt64BE()));
      history.checksums.push(crc32c(value.bytes));
    }
    return history;
  });
}

/** Describes the keys outside `prefix`. It skips keys with a lease, which may expire at any time. */
export async function readOtherKeys(
  path: string,
  prefix: string,
): Promise<Pick<SurvivorCopy, 'checksums' | 'modifiedAt'>> {
  const checksums = new Map<string, number>();
  const modifiedAt = new Map<string, bigint>();
  for (const [bytes, { checksum, revision, lease }] of (await BoltFile.with(path, 'r', readState)).keys) {
    const key = Buffer.from(bytes, 'latin1').toString();
    if (lease !== undefined || key.startsWith(`${prefix}/`)) continue;
    checksums.set(key, checksum);
    modifiedAt.set(key, revision);
  }
  return { checksums, modifiedAt };
}

async function readState(file: BoltFile) {
  const keys = new Map<string, KeyState>();
  let revision = 0n;
  for await (const entry of file.entries('key')) {
    revision = entry.key.readBigInt64BE();
    const { key, lease } = decodeKeyValue(entry.value.bytes);
    if (entry.key.length > REVISION_BYTES) keys.delete(key);
    else keys.set(key, { revision, lease, checksum: crc32c(entry.value.bytes) });
  }
  const leases = new Set<bigint>();
  for await (const { key } of file.entries('lease')) leases.add(key.readBigUInt64BE());
  const accounts = new Map<string, number>();
  for (const bucket of (await requiresLogin(file)) ? ['authUsers', 'authRoles'] : [])
    for await (const { key, value } of file.entries(bucket))
      accounts.set(`${bucket}/${key}`, crc32c(value.bytes));
  return { keys, revision, leases, accounts };
}

/** Decodes `mvccpb.KeyValue`. */
function decodeKeyValue(bytes: Buffer): { key: string; lease: bigint | undefined } {
  const fields = decodeFields(bytes);
  return { key: bytesIn(fields, 1).toString('latin1'), lease: integerIn(fields, 6) || undefined };
}
