import { nextCommand } from '../../../commandLine.ts';
import {
  holdsData,
  isAccidental,
  judgeRemains,
  type LossKind,
  type Remains,
} from '../../../restate/nodes/remains.ts';
import { inflect, listed, listOf, logsText, momentText } from '../../../text.ts';
import { type Finding, type FindingCode, severityOf } from '../../finding.ts';

const PLAYBOOK = 'restate-all-disks-lost';

/**
 * The findings that still matter once the data is known to be lost. All others advise on logs that are gone.
 */
const STILL_RELEVANT: ReadonlySet<string> = new Set<FindingCode>([
  'METASTORE_TAKEN',
  'CREDENTIALS_REFUSED',
  'UNEXPECTED_REPLY',
  'TLS_FAILED',
  'ARCHIVE_DAMAGED',
  'RESTORE_POINT_DAMAGED',
  'SNAPSHOT_BROKEN',
  'UNSIGNED_OBJECTS',
  'REPOSITORY_UNREACHABLE',
]);

/** The backups of a cluster that the repository holds. */
interface StoredCluster {
  readonly fingerprint: bigint;
  readonly repository: string;
  /** The latest restorable moment. Absent if the repository has only metadata. */
  readonly dataUntil?: number;
  /** Set if that moment belongs to an earlier cluster. */
  readonly dataOf?: bigint;
}

/** Revises the findings by what remains on the nodes. `isConfigured`: the configuration has a fingerprint. */
export function withRemains(
  findings: readonly Finding[],
  remains: Remains,
  backedUp: StoredCluster & { readonly isConfigured: boolean },
): Finding[] {
  const kind = judgeRemains(remains);
  if (kind === undefined)
    return reportReplacedCluster(remains) ?? explainOtherCluster(findings, remains, backedUp);
  const occupied = remains.nodes.filter(holdsData);
  const isRestorable = backedUp.dataUntil !== undefined;
  const restore = occupied.length > 0 ? nextCommand('empty-nodes') : nextCommand('restore', '--to', 'latest');
  const advice = isRestorable
    ? { playbook: PLAYBOOK, next: restore }
    : { next: nextCommand('restore-point list') };
  const unheard = remains.nodes.filter(({ holds }) => holds === 'unknown').map(({ name }) => name);
  const message = listOf(
    describeLoss(kind, remains),
    kind !== 'marked' &&
      unheard.length > 0 &&
      `${listed(unheard)} did not answer, and may still hold records.`,
    backedUp.dataOf !== undefined &&
      `No records of cluster ${backedUp.fingerprint} were backed up, so a restore loses all the work that it has ` +
        'done since it was itself restored.',
    backedUp.dataUntil === undefined
      ? `The repository has only the metadata of cluster ${backedUp.fingerprint}, not its records. ` +
          'Look for the old disks, or for copies of the volumes and a restore point.'
      : `The repository has the data of cluster ${backedUp.dataOf ?? backedUp.fingerprint} up to ` +
          `${momentText(backedUp.dataUntil)}; the plan of the restore verifies it. ` +
          'If the old disks are gone, restore it.',
    !backedUp.isConfigured && `Set \`cluster.fingerprint\` to "${backedUp.fingerprint}".`,
    'Do not rebuild the metadata, and do not run `restatectl provision`.',
  ).join(' ');
  const serverIds = occupied.map(({ name }) => name);
  return listOf<Finding>(
    { ...advice, code: 'CLUSTER_LOST', message },
    isRestorable &&
      serverIds.length > 0 && {
        ...advice,
        code: 'NODES_NOT_EMPTY',
        serverIds,
        message:
          `A restore needs empty nodes, but there is data on ${listed(serverIds)}. ` +
          '`vlog-dr empty-nodes` shows what each node holds, and moves it aside if you consent.',
      },
    // A restore needs a working etcd.
    ...findings.filter(
      ({ code, playbook }) =>
        STILL_RELEVANT.has(code) || (code === 'METASTORE_UNREACHABLE' && playbook === 'restate-etcd-lost'),
    ),
  );
}

function describeLoss(kind: LossKind, { nodes, shortLogs }: Remains): string {
  const other = nodes.find((node) => node.other)?.other;
  const onPurpose = other?.mayHaveWork
    ? ' Services are registered in it. If you created it on purpose, set `cluster.fingerprint` to it ' +
      'instead of restoring.'
    : '';
  return {
    empty: 'The reachable nodes have empty disks: they hold no metadata, records or service state.',
    provisioned:
      'The nodes hold none of the old data, and were provisioned as a new cluster ' +
      `(fingerprint ${other?.fingerprint}).${onPurpose}`,
    marked:
      'Every log-server has reported that its disk is empty. The metadata store has survived, ' +
      'but a restore needs an empty one, and nodes with empty directories.',
    short:
      'The nodes have lost records: ' +
      `the repository knows of later records of ${logsText(shortLogs.map(String))} than they hold.`,
  }[kind];
}

/**
 * If the nodes belong to the cluster that was restored from the configured one, this replaces all other
 * findings. Their remedies would treat the restored nodes as intruders.
 */
function reportReplacedCluster({ nodes, replacement }: Remains): Finding[] | undefined {
  if (replacement !== undefined) {
    const serverIds = nodes.filter(holdsData).map(({ name }) => name);
    const message =
      `A restore has replaced this cluster, and ${listed(serverIds)} may hold the data of the restored one. ` +
      `Set \`cluster.fingerprint\` to "${replacement}", and assess again. Do not empty the nodes before that.`;
    return [{ code: 'CLUSTER_REPLACED', serverIds, message }];
  }
  const restored = nodes.filter(({ other }) => other?.restoredAt !== undefined);
  const { fingerprint, restoredAt } = restored[0]?.other ?? {};
  if (restoredAt === undefined) return undefined;
  const names = restored.map(({ name }) => name);
  const message =
    `${listed(names)} ${inflect(names.length, 'is', 'are')} part of the cluster that was restored from this ` +
    `one at ${momentText(restoredAt)}. The configuration is out of date: ` +
    `set \`cluster.fingerprint\` to "${fingerprint}". Do not stop or empty the restored nodes.`;
  return [{ code: 'CLUSTER_REPLACED', serverIds: names, message }];
}

/** The other findings are left out, because they may come from the metadata store of that node's own cluster. */
function reportProvisionedItself(name: string): Finding {
  const rejoin = nextCommand('repair', '--rejoin', name);
  const message =
    `${name} has started with an empty disk, and has formed a cluster of its own, which has no services. ` +
    `The other nodes still have their data. Stop ${name}, and set \`auto-provision = false\` on it. ` +
    `If its old disk is lost, then run \`${rejoin}\`.`;
  return { code: 'WRONG_CLUSTER', serverIds: [name], message };
}

/** Adds what the repository knows to the findings about nodes of another cluster. */
function explainOtherCluster(
  findings: readonly Finding[],
  { nodes, clusterName }: Remains,
  { dataUntil }: StoredCluster,
): Finding[] {
  const [stray, ...others] = nodes.filter(({ holds }) => holds !== 'this cluster');
  const isAlone = others.length === 0 && nodes.length > 2;
  if (isAlone && stray?.other && !stray.other.mayHaveWork && isAccidental(stray.other, clusterName))
    return [reportProvisionedItself(stray.name)];
  return findings.map((finding) => {
    const { code, serverIds, message } = finding;
    const node = nodes.find(({ name, address }) => serverIds?.includes(name) || serverIds?.includes(address));
    if (code !== 'WRONG_CLUSTER' || node?.other === undefined) return finding;
    const { isInUse } = node.other;
    if (isInUse || dataUntil === undefined) return finding;
    const fallback =
      `If the old data cannot be recovered, the repository has it up to ${momentText(dataUntil)}: ` +
      'see `vlog-dr empty-nodes`.';
    return { ...finding, message: `${message} ${fallback}` };
  });
}

/** `at` is unknown for a copy, and until the restore has recorded its origin. */
export function reportUnfinishedRestore(at: number | undefined): Finding {
  const message =
    `These nodes are being restored${at === undefined ? '' : ` to ${momentText(at)}`}, and take no calls yet. ` +
    'If the restore was interrupted, repeat its command on the same machine. ' +
    'To restore another moment instead, abandon it with `vlog-dr empty-nodes`.';
  return { code: 'RESTORE_UNFINISHED', message };
}

export function reportOldFingerprint(successor: bigint): Finding {
  const message =
    `A restore has replaced the configured cluster with cluster ${successor}, whose backups are shown here. ` +
    `Unless that restore was a rehearsal, set \`cluster.fingerprint\` to "${successor}".`;
  return { code: 'CONFIG_OUTDATED', severity: 'info', message };
}

/** `restored` describes the other cluster, which counts as running for `minutes` after its last backup. */
export function reportRestoredElsewhere(restored: string, minutes: number): Finding {
  const message =
    `This cluster still runs, but a restore has created cluster ${restored} in its place. ` +
    'Both call the same deployments. If that cluster is production, stop these nodes and their follower. ' +
    'If it was only a rehearsal, stop it and its follower, and keep backing up this cluster. ' +
    `This finding then ends ${minutes} minutes after the last backup of the rehearsal.`;
  return { code: 'RESTORED_ELSEWHERE', message, next: nextCommand('backups list') };
}

/** Adds the advice to restore an earlier cluster of the same name, right after the critical findings. */
export function withPredecessor(
  findings: readonly Finding[],
  { fingerprint, dataUntil, repository }: StoredCluster & { readonly dataUntil: number },
): Finding[] {
  const source = ['--from-repository', repository, '--cluster-id', String(fingerprint)];
  const next = nextCommand('init', ...source, '--out', 'recovered.yaml');
  const message =
    `This cluster has no services, but the repository has the data of cluster ${fingerprint}, ` +
    `which has the same name, up to ${momentText(dataUntil)}. If these nodes replace that cluster, ` +
    `set \`cluster.fingerprint\` to "${fingerprint}" and assess again. The command recovers its ` +
    'whole configuration instead; add any `--repo-*` flags that the repository needs.';
  const critical = findings.filter((finding) => severityOf(finding) === 'critical');
  return findings.toSpliced(critical.length, 0, { code: 'RESTORE_AVAILABLE', message, next });
}
