import { inflect, listed, listOf } from '../../text.ts';
import type { Assessment } from '../assessment.ts';
import type { FindingCode } from '../finding.ts';

/**
 * A node whose metadata database is damaged exits before it listens, so only its log shows the cause. The advice
 * applies only if no node starts: otherwise `rebuild-metastore` can plan, and moves the directories aside itself.
 */
export const IF_METADATA_DAMAGED =
  'If no node starts, and the log of a node reports "building metadata store failed" with "Corruption", ' +
  'you may not need a restore: rename its directory `replicated-metadata-server`, and keep that directory. ' +
  'Start the node with `auto-provision = false`, and then rebuild the metadata with `vlog-dr rebuild-metastore`.';

/** The operator's steps if no node of a Restate cluster answers. The sentence begins in lower case. */
export function adviseOnSilentNodes(metaStoreKind: string): string {
  return listOf(
    'start the nodes with their data, and assess again. ' +
      'If they are running, check the addresses and the network: `vlog-dr doctor`.',
    metaStoreKind === 'restate' && IF_METADATA_DAMAGED,
  ).join(' ');
}

export function adviseStarting(names: readonly string[]): string {
  return `start ${listed(names)} with ${inflect(names.length, 'its', 'their')} data, and assess again.`;
}

/** Puts the way without loss before a command that only plans to continue without the named servers. */
export function adviseStartingFirst(names: readonly string[], command: string): string {
  return `${adviseStarting(names)} If that is impossible: ${command}`;
}

/**
 * Adds the operator's task that comes before the next command of an assessment, because that command cannot know
 * whether an unreachable server will return. `command` is the text of the command.
 */
export function withTaskFirst({ next, metaStore, findings }: Assessment, command: string): string {
  const because = next?.because;
  if (because === 'PRODUCTION_SILENT')
    return (
      'if production is running, start its follower, and make the repository reachable from both sites. ' +
      `If production is lost: ${command}`
    );
  if (because === 'METASTORE_UNREACHABLE' && metaStore.kind === 'etcd')
    return adviseStartingFirst(['etcd'], command);
  const listServers = (wanted: FindingCode) =>
    findings.flatMap(({ code, servers = [] }) => (code === wanted ? servers : []));
  if (because === 'RESTORE_ADVISED') return adviseStartingFirst(listServers(because), command);
  const full = listServers('STORAGE_FAILED').find((name) => next?.command.args.includes(name));
  if (full !== undefined) return `free or repair the disk of ${full}, and then restart the node: ${command}`;
  // Restate stops a node that is marked as having lost its data.
  const marked = listServers('STORAGE_DATA_LOSS');
  const down = listServers('SERVER_UNREACHABLE').filter((name) => !marked.includes(name));
  if (down.length === 0) return command;
  const isCausedByThem =
    because === 'LOGLET_UNSEALABLE' ||
    (because === 'LOG_NOT_WRITABLE' && next?.command.verb === 'reconfigure') ||
    (because === 'METASTORE_LOST' && metaStore.kind === 'restate');
  if (isCausedByThem) return adviseStartingFirst(down, command);
  const isOnlyBackup = because === 'BACKUP_BEHIND' || because === 'BACKUP_MISSING';
  return isOnlyBackup ? `bring back ${listed(down)}, and assess again. Meanwhile: ${command}` : command;
}
