import { DrError, messageOf, UnknownVersion } from '../../../core/errors.ts';
import type { ServerRecord } from '../store.ts';

export function unformatted(dataDir: string): DrError {
  return new DrError('E_STORE_UNFORMATTED', {
    message:
      `There is no formatted store in ${dataDir}; nothing was written. ` +
      'If a disk was replaced, the new one must be formatted and admitted.',
    hint:
      'Check the directory. For a new store, start the server with `--format` once ' +
      '(with the Debian package, run `systemctl start vlog-dr-format`), ' +
      'and then run `vlog-dr assess` to see how to admit it.',
    context: { dataDir },
  });
}

export function locked(dataDir: string): DrError {
  return new DrError('E_STORE_LOCKED', {
    message: `A running process has locked the store in ${dataDir}. The store was not changed.`,
    context: { dataDir },
  });
}

export function wrongStore(
  dataDir: string,
  held: ServerRecord,
  wanted: Pick<ServerRecord, 'serverId' | 'clusterId'>,
): DrError {
  return new DrError('E_WRONG_STORE', {
    message:
      `The store in ${dataDir} belongs to server ${held.serverId} of cluster ${held.clusterId}, ` +
      `not to server ${wanted.serverId} of cluster ${wanted.clusterId}. It was not changed.`,
    context: { dataDir, serverId: held.serverId, clusterId: held.clusterId },
  });
}

/**
 * Converts a failure to open a store into a `DrError`: a newer format, a file system error, or corrupt data.
 */
export function unusable(dataDir: string, cause: unknown): DrError {
  const message = messageOf(cause);
  if (cause instanceof UnknownVersion)
    return new DrError('E_UNKNOWN_VERSION', {
      message:
        `The store in ${dataDir} was written by a newer version of vlog-dr (${cause.subject}). ` +
        'Its data was not changed.',
      context: { dataDir },
      cause,
    });
  if (cause instanceof Error && 'syscall' in cause)
    return new DrError('E_DISK', { message: `Cannot open the store in ${dataDir}: ${message}.`, cause });
  return new DrError('E_CORRUPT', {
    message: `The store in ${dataDir} cannot be read: ${message}. Nothing was changed in it.`,
    hint:
      'Keep a copy of the directory, and treat the disk as lost. ' +
      'Format a new store, and then run `vlog-dr assess` to see how to admit it.',
    cause,
  });
}

export function newerJournal(dataDir: string): DrError {
  return new DrError('E_CORRUPT', {
    message:
      `The store in ${dataDir} cannot be used: append.journal is newer than data.mdb, or belongs to another store. ` +
      'data.mdb may lack loglets and seals that the server has acknowledged. No entry was changed.',
    hint:
      'Copy the whole directory again, while the server is stopped or from an atomic snapshot. ' +
      'If the original is gone, treat the disk as lost: format a new store, and then run `vlog-dr assess` to see how to admit it.',
    context: { dataDir },
  });
}
