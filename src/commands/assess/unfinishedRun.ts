import { z } from 'zod';
import { decodeJson } from '../../core/codec/chain.ts';
import { nextCommand } from '../../core/commandLine.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { DAY_MS } from '../../core/quantities.ts';
import { momentText } from '../../core/text.ts';
import { listUnfinished, type RunStore } from '../../runs/store.ts';

/**
 * Adds this machine's newest run if it is unfinished. The cluster often shows no trace of such a run, and the
 * terminal that named it may be gone. Older runs are left to `doctor`, because their plans are likely to be
 * out of date.
 */
export async function withUnfinishedRun(assessment: Assessment, runs: RunStore): Promise<Assessment> {
  // An unreadable state directory must not hide the state of the cluster. `doctor` reports it.
  const [run] = listUnfinished(await runs.list({ newest: 1 }).catch(() => []));
  if (run === undefined || assessment.takenAt - run.startedAt > DAY_MS) return assessment;
  const { runId, command, state, startedAt } = run;
  // An unfinished move between sites is a finding, because both sites must see it.
  if (command.startsWith('standby ')) return assessment;
  // A rehearsal that was started with a copy of this configuration shares its state directory.
  const mayBeRehearsal =
    command === 'restore' && assessment.cluster.engine !== 'restate' && assessment.verdict === 'ok';
  if (mayBeRehearsal && (await readRestoredId(runs, runId)) !== assessment.cluster.id) return assessment;
  return { ...assessment, unfinishedRun: { runId, command, state, startedAt } };
}

const restoreTargetSchema = z.object({
  cluster: z.object({ id: z.string() }),
  newClusterId: z.string().optional(),
});

/** Returns the id of the cluster that a native restore writes to, unless its plan is unreadable. */
async function readRestoredId(runs: RunStore, runId: string): Promise<string | undefined> {
  const run = await runs.show(runId).catch(() => undefined);
  const plan = run && decodeJson(restoreTargetSchema, run.planJson);
  return plan?.ok ? (plan.value.newClusterId ?? plan.value.cluster.id) : undefined;
}

const METASTORE_UNUSABLE: ReadonlySet<string> = new Set([
  'METASTORE_LOST',
  'METASTORE_UNREACHABLE',
  'METASTORE_STALE',
]);

/** These commands leave the MetaStore unusable if they are interrupted, and a rebuild would not finish their work. */
const STOPS_METASTORE: ReadonlySet<string> = new Set([
  'force-new-cluster',
  'empty-nodes',
  'restore-cluster',
  'restore-registers',
]);

/**
 * Proposes to resume the unfinished run, and keeps `advice` as the alternative. If the run has failed, the
 * advice comes first, because it may remove the cause of the failure.
 */
export function adviseResuming(assessment: Assessment, advice: string): string {
  const { unfinishedRun, next, verdict, findings } = assessment;
  if (unfinishedRun === undefined || isRestateRestoring(assessment)) return advice;
  const { runId, command, state, startedAt } = unfinishedRun;
  if (state === 'failed' && verdict !== 'ok' && next?.command.verb !== 'doctor') return advice;
  // Other runs cannot continue without the MetaStore. A new rebuild continues an unfinished one, as in the guide.
  if (METASTORE_UNUSABLE.has(next?.because ?? '') && !STOPS_METASTORE.has(command)) return advice;
  const isSameRestore = command === 'restore' && findings.some(({ code }) => code === 'RESTORE_UNFINISHED');
  return (
    `finish the ${state} run of ${command} from ${momentText(startedAt)} ` +
    `with \`${nextCommand('runs resume', runId)}\`.${isSameRestore ? '' : ` If you no longer want that run: ${advice}`}`
  );
}

export function isRestateRestoring({ cluster, findings }: Assessment): boolean {
  return cluster.engine === 'restate' && findings.some(({ code }) => code === 'RESTORE_UNFINISHED');
}

/** The nodes do not show whether their restore is still running. Only the machine that started it knows. */
export function adviseOnRestateRestore({ unfinishedRun }: Assessment): string {
  return unfinishedRun?.command === 'restore-cluster'
    ? `finish the restore with \`${nextCommand('runs resume', unfinishedRun.runId)}\`.`
    : 'wait for the restore. On the machine that started it, `vlog-dr runs list` shows whether it is still running.';
}
