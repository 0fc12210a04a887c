import { logIdSchema } from '../core/codec/common.ts';
import { DrError } from '../core/errors.ts';
import type { LogId } from '../core/ids.ts';
import { recoveryId, type ServerId } from '../core/ids.ts';
import type { LogServer } from '../log/logServer.ts';
import type { MetaStore } from '../log/metaStore.ts';
import { limitRequests } from '../repository/limited.ts';
import type { SnapshotRef } from '../repository/native/snapshots/format.ts';
import type { SnapshotItem } from '../repository/native/snapshots/read.ts';
import type { Snapshots } from '../repository/native/snapshots/snapshots.ts';
import { TaskPool } from '../system/concurrency.ts';
import type { Reporter } from '../system/ports.ts';
import type { Connection, RestateConnection } from './connection.ts';
import type { DataBackupDeps } from './native/backupData.ts';
import { type BackedUpRestate } from './restate/context.ts';

/** The dependencies of the backup operations. Throws `E_CONFIG` if no repository is configured. */
export function backupDeps({ cluster, config }: Connection): BackupDeps {
  const { metaStore, snapshots, reporter, logServers } = cluster;
  if (snapshots !== undefined) return { metaStore, snapshots, reporter, logServers };
  throw noRepository(config.file);
}

/** Like `backupDeps`, for backups of log entries. */
export function dataDeps({ cluster, config }: Connection): DataBackupDeps {
  const { archive } = cluster;
  if (archive !== undefined) return { cluster, archive };
  throw noRepository(config.file);
}

/** Throws `E_CONFIG` if no repository is configured. */
export function requireBackups({ backups, config, ...context }: RestateConnection): BackedUpRestate {
  if (backups === undefined) throw noRepository(config.file);
  const { repository, writtenBy } = backups;
  return { ...context, backups, repository, writtenBy, expected: config.cluster };
}

function noRepository(file: string): DrError {
  return new DrError('E_CONFIG', {
    message: `${file} does not configure a repository. Nothing was read or written.`,
    hint: 'Add `repository: {url: s3://bucket/prefix}` (or file:///dir), or pass `--repository URL`.',
    context: { file },
  });
}

/** The dependencies of the backup operations. A `Cluster` with a repository provides them. */
export interface BackupDeps {
  readonly metaStore: MetaStore;
  readonly snapshots: Snapshots;
  readonly reporter: Reporter;
  /**
   * Used to recover versions that the MetaStore no longer has. Without the LogServers, those versions are
   * gaps.
   */
  readonly logServers?: ReadonlyMap<ServerId, LogServer>;
}

/** `<log>:<generation>-<recovery>:<version>`. */
export function formatId({ logId, generation, version }: SnapshotRef): string {
  return `${logId}:${generation.number}-${generation.recoveryId}:${version}`;
}

/**
 * Resolves a snapshot reference from the user: a full id, `<log>:<version>` (in the highest generation that
 * has that version), or `<log>` alone (the newest). Throws `E_UNKNOWN_LOG` if there is no such snapshot.
 */
export async function findSnapshot({ snapshots }: BackupDeps, text: string): Promise<SnapshotRef> {
  const parts = /^([^:]+)(?::(?:(\d{1,15})-([0-9A-Z]{26}):)?(\d{1,15}))?$/.exec(text) ?? [];
  const [, log, number, recovery = '', version] = parts;
  const { data: id } = logIdSchema.safeParse(log);
  if (id !== undefined && number !== undefined)
    return {
      logId: id,
      generation: { number: Number(number), recoveryId: recoveryId(recovery) },
      version: Number(version),
    };
  let found: SnapshotItem | undefined;
  if (id !== undefined && version === undefined) found = await snapshots.newest(id);
  else if (id !== undefined)
    for await (const item of snapshots.list(id)) if (item.ref.version === Number(version)) found = item;
  if (found !== undefined) return found.ref;
  throw new DrError('E_UNKNOWN_LOG', {
    message: `${snapshots.repository.url} has no snapshot "${text}".`,
    hint: 'An id is LOG, LOG:VERSION or LOG:GENERATION-RECOVERY:VERSION; `vlog-dr backups list` shows them.',
  });
}

const LOGS_AT_A_TIME = 24;
/** Below the 50 connections of the S3 client. */
const REQUESTS_AT_A_TIME = 48;

/**
 * Runs `work` for several logs at a time, and returns the results in order. Without `logs`, it covers every
 * log in the repository, and `work` also receives the log's documents as they were listed. `work` receives
 * dependencies that limit the total number of concurrent requests.
 */
export async function mapLogs<R>(
  deps: BackupDeps,
  logs: readonly LogId[] | undefined,
  work: (deps: BackupDeps, logId: LogId, listed?: readonly SnapshotRef[]) => Promise<R>,
): Promise<R[]> {
  const snapshots = deps.snapshots.through((repository) => limitRequests(repository, REQUESTS_AT_A_TIME));
  const limited = { ...deps, snapshots };
  if (logs !== undefined) return await TaskPool.each(logs, LOGS_AT_A_TIME, (logId) => work(limited, logId));
  const pool = new TaskPool(LOGS_AT_A_TIME);
  const results: R[] = [];
  let count = 0;
  try {
    for await (const [logId, listed] of deps.snapshots.listDocuments()) {
      const index = count++;
      await pool.begin(async () => {
        results[index] = await work(limited, logId, listed);
      });
    }
  } finally {
    await pool.end();
  }
  return results;
}
