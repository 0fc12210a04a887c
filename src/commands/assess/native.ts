import { commandOn, type NextCommand } from '../../core/commandLine.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { commandFor, playbookFor, verbFor } from '../../core/findings/causes.ts';
import type { Difference } from '../../core/findings/differences.ts';
import { isDivergence } from '../../core/findings/divergence.ts';
import { type Finding, severityOf } from '../../core/findings/finding.ts';
import { isFull } from '../../core/findings/metaStore.ts';
import { listUnheardIfLost } from '../../core/findings/native/checks/clusterLost.ts';
import { damagedDescriptors } from '../../core/findings/native/checks/servers.ts';
import type { ClusterState } from '../../core/findings/native/clusterState.ts';
import { isUsable, runChecks } from '../../core/findings/native/findings.ts';
import { recoveryId, type ServerId } from '../../core/ids.ts';
import { lastSegment } from '../../core/native/chain.ts';
import { allowsEnsemble, canContinue } from '../../core/native/ensemble.ts';
import { compareGenerations } from '../../core/native/generation.ts';
import { NO_CONSENT } from '../../core/native/reconstruct/consent.ts';
import { byName } from '../../core/text.ts';
import { assessNative } from '../../engines/assess/native.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { listRefills } from '../../engines/native/observe/shortCopies.ts';
import { hasWork } from '../../plans/plan.ts';
import { planAdmit } from '../admit/index.ts';
import { planFence } from '../fence/index.ts';
import { isRebuildNeeded } from '../rebuild-metastore/index.ts';
import { planRepair } from '../repair/index.ts';

interface Proposal {
  readonly finding: Finding;
  readonly command: NextCommand;
}

type Helps = (cluster: Cluster, state: ClusterState, proposal: Proposal) => boolean;

/**
 * The order in which commands are proposed. Each command depends on the results of the earlier ones.
 *
 *   first        A split MetaStore, a lost cluster or a wrong address or credential invalidates all other advice.
 *   admit        A successor, a rebuilt chain and new copies all need admitted servers.
 *   fence        A server that missed a recovery must not be used until it is in the cluster's generation.
 *                The rebuild of a lost register also fences it.
 *   repair       Repaired descriptors give a rebuild more evidence.
 *   rebuild      The register must be correct before a new loglet is based on it.
 *   log export   Backed-up entries that the log has replaced are saved, and then dismissed, so that they are
 *                not restored into it.
 *   verify       A short copy of a last loglet is completed before a seal can rely on it.
 *   seal         The operator decides where a loglet without a seal quorum ends.
 *   reconfigure  This resumes appends. It also ends a damaged last loglet, so that its copies can be repaired.
 *   repair       Copies are repaired before a backup or a verification reads them.
 *   restore      Lost positions are restored from the repository before the operator gives them up.
 *
 * A command is proposed only if its plan would change something.
 */
const ORDER: readonly (readonly [verb: string, helps: Helps, flag?: string])[] = [
  ['force-new-cluster', always],
  ['restore-point list', always],
  ['log export', blocksAll],
  ['doctor', blocksAll],
  ['restore', (_, __, { finding }) => RESTORE_ALL.has(finding.code)],
  [
    'playbook run',
    (_, __, { finding }) => finding.code === 'ENTRIES_ONLY_IN_REPOSITORY' && finding.next !== undefined,
  ],
  ['admit', canAdmit],
  ['fence', (cluster, state) => !awaitsRebuild(state) && canFence(cluster, state)],
  ['repair', (_, state) => damagedDescriptors(state).length > 0],
  ['rebuild-metastore', canRebuild],
  ['fence', canFence],
  ['log export', isDisplaced],
  ['log dismiss', isDisplaced],
  ['verify', canRefill, '--apply'],
  ['seal', always],
  ['reconfigure', canReconfigure],
  ['repair', canRepair],
  ['restore', always],
  ['verify', canRelease, '--apply'],
  ['log export', always],
  ['log dismiss', always],
  ['backup', always],
  ['restore-point create', always],
  ['backups verify', always],
  ['backups test-restore', always],
  ['playbook run', always],
  ['doctor', always],
  ['verify', always],
];

const DISPLACED: ReadonlySet<Finding['code']> = new Set(['BACKUP_DIFFERS', 'POSITIONS_REUSED']);

/** The restore of a whole cluster admits its servers itself. */
const RESTORE_ALL: ReadonlySet<Finding['code']> = new Set([
  'CLUSTER_LOST',
  'RESTORE_AVAILABLE',
  'RESTORE_UNFINISHED',
]);

const BLOCK_ALL: ReadonlySet<Finding['code']> = new Set(['WRONG_CLUSTER', 'METASTORE_ACCESS_FAILED']);

/** Assesses a native cluster, and proposes the first command whose plan would help. */
export function assess(cluster: Cluster, differences?: Promise<readonly Difference[]>): Promise<Assessment> {
  return assessNative(cluster, {
    differences,
    chooseNext: (state, findings) => nextStep(cluster, state, findings),
  });
}

/** Returns `null` if no command helps now: either servers must come back, or the loss is permanent. */
function nextStep(cluster: Cluster, state: ClusterState, findings: readonly Finding[]): Assessment['next'] {
  if (isFull(state.metaStore)) return null;
  const divergence = findings.find(isDivergence);
  const proposals = (divergence ? [divergence] : findings).flatMap((finding) => {
    const command = severityOf(finding) === 'info' ? null : commandFor(finding);
    return command === null ? [] : [{ finding, command }];
  });
  // The repository may have the entries, so their loss is not accepted until it has been examined.
  const mayAcceptLoss = findings.every(({ code }) => code !== 'REPOSITORY_UNREACHABLE');
  for (const [verb, helps, flag] of ORDER) {
    const tried = new Set<string>();
    for (const proposal of proposals) {
      const { finding, command } = proposal;
      if (command.verb !== verb || (flag !== undefined && !command.args.includes(flag))) continue;
      if (!mayAcceptLoss && command.args.includes('--accept-loss')) continue;
      if (tried.has(command.args.join())) continue;
      tried.add(command.args.join());
      if (helps(cluster, state, proposal))
        return {
          command: forAll(proposal, proposals, (one) => helps(cluster, state, one)),
          playbook: playbookFor(finding),
          because: finding.code,
        };
    }
  }
  return null;
}

/** Merges the proposals into one command for all logs that it helps. */
function forAll(
  { finding, command }: Proposal,
  proposals: readonly Proposal[],
  helps: (proposal: Proposal) => boolean,
): NextCommand {
  const verb = verbFor({ ...finding, next: command });
  if (verb === undefined) return command;
  const same = proposals.filter(
    (one) => verbFor({ ...one.finding, next: one.command }) === verb && helps(one),
  );
  return commandOn(verb, [...new Set(same.flatMap((one) => one.finding.logId ?? []))].sort(byName));
}

/** After a total loss, only the repository can show whether a restore is better than new, empty logs. */
function blocksAll(_: Cluster, state: ClusterState, { finding: { code } }: Proposal): boolean {
  return BLOCK_ALL.has(code) || (code === 'REPOSITORY_UNREACHABLE' && listUnheardIfLost(state) !== undefined);
}

function isDisplaced(_: Cluster, __: ClusterState, { finding }: Proposal): boolean {
  return DISPLACED.has(finding.code);
}

function always(): boolean {
  return true;
}

function canAdmit(cluster: Cluster, { observation }: ClusterState, { finding }: Proposal): boolean {
  const server = finding.serverIds?.[0] as ServerId | undefined;
  if (server === undefined) return false;
  const repositoryKnows = cluster.snapshots !== undefined && observation.repository === undefined;
  return hasWork(planAdmit({ observation, clusterName: cluster.name, server, repositoryKnows }));
}

function canFence({ name }: Cluster, { observation }: ClusterState): boolean {
  return hasWork(planFence({ observation, clusterName: name }));
}

function awaitsRebuild(state: ClusterState): boolean {
  return state.logs.some(({ register }) => register === undefined) && damagedDescriptors(state).length === 0;
}

function canRefill(_: Cluster, state: ClusterState, { finding }: Proposal): boolean {
  return finding.code === 'COPY_SHORT' && listRefills(state.logs, runChecks(state)).length > 0;
}

/**
 * Checks that the log's register is usable. A log must not be released, and no loss recorded, based on a
 * stale register.
 */
function canRelease(_: Cluster, state: ClusterState, { finding }: Proposal): boolean {
  const log = state.logs.find(({ logId }) => logId === finding.logId);
  return log !== undefined && isUsable(log, runChecks(state));
}

/**
 * Whether the proposed repair has work to do. The plan recreates the copies of the unreachable servers that
 * the command names in `--replace`.
 */
function canRepair({ clusterId: id, name }: Cluster, observed: ClusterState, { command }: Proposal): boolean {
  const replace = (command.args.find((_, index, args) => args[index - 1] === '--replace')?.split(',') ??
    []) as ServerId[];
  return hasWork(planRepair({ cluster: { id, name }, observed, replace }));
}

/**
 * A rebuild is proposed even if it would be refused, because the refusal names the servers or the consent
 * that it needs.
 */
function canRebuild(cluster: Cluster, { observation }: ClusterState, { command }: Proposal): boolean {
  const repositoryDestroyed = command.args.includes('--repository-destroyed');
  return isRebuildNeeded({
    observation,
    clusterName: cluster.name,
    consent: { ...NO_CONSENT, repositoryDestroyed },
    recoveryId: recoveryId(cluster.random.ulid()),
  });
}

/**
 * A reconfiguration needs an uncontradicted end of the log, servers for the successor, a register that no
 * later generation has fenced, and the repository that the log requires. If too few servers are reachable,
 * only bringing them back helps.
 */
function canReconfigure(
  _: Cluster,
  { logs, servers, generation, observation: { repository } }: ClusterState,
  { finding, command }: Proposal,
): boolean {
  const log = logs.find(({ logId }) => logId === finding.logId);
  const { register, last, rebuilt } = log ?? {};
  if (register === undefined || last === undefined || rebuilt?.verdict === 'contradiction') return false;
  if (generation !== undefined && compareGenerations(generation, register.generation) > 0) return false;
  const { mode, repositoryId } = register.snapshots;
  if (mode === 'required' && repositoryId !== repository?.repositoryId) return false;
  const places = [...servers.values()].flatMap(({ server, server: { answer } }) =>
    answer.kind === 'answered' &&
    !answer.offline &&
    !answer.status.retired &&
    !(last.taking === 'nothing: disks full' && answer.status.room === 'none')
      ? [server]
      : [],
  );
  const hasEnd = last.margin.sealable || lastSegment(register).loss !== undefined;
  const isMove = command.args.includes('--kind');
  return hasEnd && (isMove ? allowsEnsemble(register.nextRules, places) : canContinue(register, places));
}
