import type { NextCommand } from '../../../core/commandLine.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import type { FindingCode } from '../../../core/findings/finding.ts';
import { listed, logsText } from '../../../core/logNames.ts';
import type { LossKind, Remains } from '../../../core/restate/remains.ts';
import { holdsData, judgeRemains } from '../../../core/restate/remains.ts';
import { listOf, momentText } from '../../../core/text.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import type { BackedUp } from '../../../engines/restate/observe/backedUp.ts';
import {
  listCurrentClusters,
  orUnreadable,
  readBackedUp,
  summarizeBackups,
} from '../../../engines/restate/observe/backedUp.ts';
import { cachedNodes } from '../../../engines/restate/observe/identity.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { isMarkedLost, observeRemains } from '../../../engines/restate/observe/remains.ts';
import type { ReportedFinding } from '../result.ts';

const PLAYBOOK = 'restate-all-disks-lost';

/**
 * The findings that still matter once the data is known to be lost. All others advise on logs that are gone.
 */
const STILL_RELEVANT: ReadonlySet<string> = new Set<FindingCode>([
  'METASTORE_UNREACHABLE',
  'CREDENTIALS_REFUSED',
  'TLS_FAILED',
  'ARCHIVE_DAMAGED',
  'RESTORE_POINT_DAMAGED',
  'SNAPSHOT_BROKEN',
  'UNSIGNED_OBJECTS',
  'REPOSITORY_UNREACHABLE',
]);

interface Checked {
  readonly observation: RestateObservation;
  readonly findings: ReportedFinding[];
}

/**
 * Revises the findings if the repository holds more than the nodes do. The other checks cannot tell, because
 * a node with a new disk looks like one that has lost only its metadata. An unreadable repository is a
 * finding of its own.
 */
export async function withRepository(deps: RestateContext, checked: Checked): Promise<ReportedFinding[]> {
  const { value } = await orUnreadable(
    async () => (await findLoss(deps, checked)) ?? (await findPredecessor(deps, checked)),
  );
  return value ?? checked.findings;
}

async function findLoss(deps: RestateContext, checked: Checked): Promise<ReportedFinding[] | undefined> {
  const { findings } = checked;
  const backedUp = mayBeLost(deps, checked) ? await readBackedUp(deps) : undefined;
  if (backedUp === undefined) return undefined;
  const remains = await observeRemains({ ...deps, backedUp, skipsRemoteDirectories: true });
  const kind = judgeRemains(remains);
  if (kind === undefined) return explainOtherCluster(findings, remains, backedUp);
  const occupied = remains.nodes.filter(holdsData);
  const isRestorable = backedUp.dataUntil !== undefined;
  const next = !isRestorable
    ? nextCommand('restore-point list')
    : occupied.length > 0
      ? nextCommand('empty-nodes')
      : nextCommand('restore', '--to', 'latest');
  const advice = { severity: 'critical', playbook: isRestorable ? PLAYBOOK : null, next } as const;
  const unheard = remains.nodes.filter(({ holds }) => holds === 'unknown').map(({ name }) => name);
  const message = listOf(
    describeLoss(kind, remains),
    kind !== 'marked' &&
      unheard.length > 0 &&
      `${listed(unheard)} did not answer, and may still hold records.`,
    backedUp.dataUntil === undefined
      ? `The repository has only the metadata of cluster ${backedUp.fingerprint}, not its records. ` +
          'Look for the old disks, or for copies of the volumes and a restore point.'
      : `The repository has the data of cluster ${backedUp.fingerprint} up to ` +
          `${momentText(backedUp.dataUntil)}; the plan of the restore verifies it. ` +
          'If the old disks are gone, restore it.',
    deps.fingerprint === undefined && `Set \`cluster.fingerprint\` to "${backedUp.fingerprint}".`,
    'Do not rebuild the metadata, and do not run `restatectl provision`.',
  ).join(' ');
  const servers = occupied.map(({ name }) => name);
  return listOf<ReportedFinding>(
    { ...advice, code: 'CLUSTER_LOST', message },
    isRestorable &&
      servers.length > 0 && {
        ...advice,
        code: 'NODES_NOT_EMPTY',
        servers,
        message:
          `A restore needs empty nodes, but there is data on ${listed(servers)}. ` +
          '`vlog-dr empty-nodes` shows what each node holds, and moves it aside if you consent.',
      },
    ...findings.filter(({ code }) => STILL_RELEVANT.has(code)),
  );
}

/** A cheap test that spares a cluster whose store and nodes agree from any further request. */
function mayBeLost({ fingerprint }: RestateContext, { observation, findings }: Checked): boolean {
  const { nodes, evidence } = observation;
  if (findings.some(({ code }) => code === 'REPOSITORY_UNREACHABLE')) return false;
  const stored = evidence.sets.find(({ source }) => source === 'store')?.nodes;
  if (stored !== undefined && stored.fingerprint === (fingerprint ?? stored.fingerprint))
    return isMarkedLost(stored, stored.fingerprint);
  return nodes.some((node) => {
    const joined = cachedNodes(node)?.fingerprint;
    return node.answer.kind === 'answered' && (joined === undefined || joined !== (fingerprint ?? joined));
  });
}

function describeLoss(kind: LossKind, { nodes, shortLogs }: Remains): string {
  const other = nodes.find((node) => node.other)?.other;
  return {
    empty: 'The reachable nodes have empty disks: they hold no metadata, records or service state.',
    provisioned: `The nodes hold none of the old data, and were provisioned as a new cluster (fingerprint ${other?.fingerprint}).${other?.mayHaveWork ? ' Services are registered in it. If you created it on purpose, set `cluster.fingerprint` to it instead of restoring.' : ''}`,
    marked:
      'Every log-server has reported that its disk is empty. The metadata store has survived, ' +
      'but a restore needs an empty one, and nodes with empty directories.',
    short:
      'The nodes have lost records: ' +
      `the repository knows of later records of ${logsText(shortLogs.map(String))} than they hold.`,
  }[kind];
}

/** Adds what the repository knows to the findings about nodes of another cluster. */
function explainOtherCluster(
  findings: readonly ReportedFinding[],
  { nodes }: Remains,
  { dataUntil }: BackedUp,
): ReportedFinding[] {
  return findings.map((finding) => {
    const { code, servers, message } = finding;
    const node = nodes.find(({ name, address }) => servers?.includes(name) || servers?.includes(address));
    if (code !== 'WRONG_CLUSTER' || node?.other === undefined) return finding;
    const { fingerprint, restoredAt, isInUse } = node.other;
    if (restoredAt !== undefined)
      return {
        ...finding,
        message:
          `${node.name} is part of the cluster that was restored from this ` +
          `one at ${momentText(restoredAt)}. The configuration is out of date: ` +
          `set \`cluster.fingerprint\` to "${fingerprint}". Do not stop or empty the node.`,
      };
    if (isInUse || dataUntil === undefined) return finding;
    const fallback =
      `If the old data cannot be recovered, the repository has it up to ${momentText(dataUntil)}: ` +
      'see `vlog-dr empty-nodes`.';
    return { ...finding, message: `${message} ${fallback}` };
  });
}

/**
 * If `init` was run against nodes that had provisioned themselves, the configuration names their new, unused
 * cluster.
 */
async function findPredecessor(
  { backups, name }: RestateContext,
  { findings, observation }: Checked,
): Promise<ReportedFinding[] | undefined> {
  const own = observation.evidence.sets.find(({ source }) => source === 'store')?.nodes?.fingerprint;
  const isUnused = findings.some(({ code }) => code === 'SERVICES_NONE');
  if (backups === undefined || own === undefined || !isUnused) return undefined;
  for (const { fingerprint, name: storedName } of await listCurrentClusters(backups)) {
    if (fingerprint === own || storedName !== name) continue;
    const { dataUntil, repository } = await summarizeBackups(backups, fingerprint);
    if (dataUntil === undefined) continue;
    const next: NextCommand = nextCommand(
      'init',
      ...['--from-repository', repository, '--cluster-id', String(fingerprint), '--out', 'recovered.yaml'],
    );
    const message =
      `This cluster has no services, but the repository has the data of cluster ${fingerprint}, ` +
      `which has the same name, up to ${momentText(dataUntil)}. If these nodes replace that cluster, ` +
      `set \`cluster.fingerprint\` to "${fingerprint}" and assess again. The command recovers its ` +
      'whole configuration instead; add any `--repo-*` flags that the repository needs.';
    const finding = {
      code: 'RESTORE_AVAILABLE',
      severity: 'warning',
      playbook: null,
      next,
      message,
    } as const;
    const critical = findings.filter(({ severity }) => severity === 'critical');
    return findings.toSpliced(critical.length, 0, finding);
  }
  return undefined;
}
