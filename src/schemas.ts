import { z } from 'zod';
import type { Command } from './cli/app.ts';
import { admitResultSchema } from './commands/admit/draft.ts';
import { backupResultSchema } from './commands/backup/results.ts';
import { pointTestedSchema } from './commands/backups/testPoint.ts';
import { restateTestedSchema } from './commands/backups/testRestate.ts';
import { emptyNodesResultSchema } from './commands/empty-nodes/draft.ts';
import { fenceResultSchema } from './commands/fence/draft.ts';
import { forceNewClusterResultSchema } from './commands/force-new-cluster/schema.ts';
import { historyDiffSchema, historyQuerySchema, historyShowSchema } from './commands/history/results.ts';
import { initResultSchema } from './commands/init/write.ts';
import { keyMadeSchema } from './commands/keys/create.ts';
import { keysRevokeSchema } from './commands/keys/revoke.ts';
import { keysListSchema } from './commands/keys/signers.ts';
import {
  logAppendResultSchema,
  logCreateResultSchema,
  logDismissResultSchema,
  logExportResultSchema,
  logReadResultSchema,
  logTailResultSchema,
  logTrimResultSchema,
} from './commands/log/results.ts';
import { rebuildResultSchema } from './commands/rebuild-metastore/native/schema.ts';
import { registersPlanSchema } from './commands/rebuild-metastore/restate/schema.ts';
import { reconfigureResultSchema } from './commands/reconfigure/draft.ts';
import { repairResultSchema } from './commands/repair/native/draft.ts';
import { restateRepairResultSchema } from './commands/repair/restate/draft.ts';
import { restoreResultSchema } from './commands/restore/native/log/draft.ts';
import { restoreAsResultSchema } from './commands/restore/native/past/draft.ts';
import { restorePointResultSchema } from './commands/restore/native/point/schema.ts';
import { restoreClusterResultSchema } from './commands/restore/restate/repository/draft.ts';
import { restoreStateResultSchema } from './commands/restore/restate/state/schema.ts';
import { resumedSubscriptionsSchema } from './commands/restore/restate/subscriptions.ts';
import {
  pointCreatedSchema,
  pointReleasedSchema,
  pointShownSchema,
  pointsListSchema,
  pointsVerifiedSchema,
} from './commands/restore-point/results.ts';
import { retireResultSchema } from './commands/retire/draft.ts';
import { runResultSchema, runsResultSchema } from './commands/runs/command.ts';
import { incidentReportSchema } from './commands/runs/incident.ts';
import { sealResultSchema } from './commands/seal/native/draft.ts';
import { endLogPlanSchema } from './commands/seal/restate/draft.ts';
import type { App } from './commands/shared/app.ts';
import { severalLogsResultDocumentSchema } from './commands/shared/savedPlans.ts';
import { abandonResultSchema, promoteResultSchema, standbyStatusSchema } from './commands/standby/schema.ts';
import { configJsonSchema } from './config/schema.ts';
import { EXIT } from './core/errorCatalogue.ts';
import { usageError } from './core/errors.ts';
import { assessmentSchema } from './core/findings/assessment.ts';
import { placeResultSchema } from './core/placement/members.ts';
import { applicationResultSchema } from './core/restate/application/application.ts';
import { recoveredRegisterSchema } from './core/restate/application/recoveredServices.ts';
import { pausedSubscriptionSchema } from './core/restate/application/subscriptions.ts';
import { logTailSchema, restateLogResultSchema } from './core/restate/rebuild/rebuildPlan.ts';
import { verificationSchema } from './core/verification.ts';
import {
  backupsDiffResultSchema,
  backupsListResultSchema,
  backupsPruneResultSchema,
  backupsShowResultSchema,
  backupsVerifyResultSchema,
} from './engines/common/backupReports.ts';
import { followEventSchema } from './engines/common/follow/status.ts';
import { doctorResultSchema } from './engines/doctor/result.ts';
import { testRestoreResultSchema } from './engines/native/backup/testSnapshots.ts';
import { ackedResultSchema } from './engines/native/verify/verifyAcked.ts';
import { standbyEventSchema } from './engines/restate/standby/follower.ts';
import {
  guideSchema,
  playbookAnswersSchema,
  playbookLintSchema,
  playbookListSchema,
  playbookReportSchema,
  playbookRunResultSchema,
  playbookShowSchema,
} from './guide/results.ts';
import { rehearsalResultSchema } from './lab/drill/rehearsal.ts';
import { drillListSchema, drillRunSchema } from './lab/drill/result.ts';
import { shadowResultSchema } from './lab/drill/shadow.ts';
import {
  sandboxCopyMetaStoreSchema,
  sandboxCorruptSchema,
  sandboxLoadSchema,
  sandboxLoseMetaStoreSchema,
  sandboxStatusSchema,
  sandboxStrandSchema,
  sandboxVerbSchema,
} from './lab/sandbox/results.ts';
import { plannedResult } from './plans/plan.ts';

/** `rebuild-metastore` and `force-new-cluster` of a Restate cluster. */
const registersResultSchema = plannedResult(registersPlanSchema.shape, {
  results: z.array(restateLogResultSchema),
  /** Nodes that did not join in time. */
  missing: z.array(z.string()),
  /** The file that holds a copy of the registers that were written. */
  keptAs: z.string(),
  ...applicationResultSchema.shape,
  services: z.array(recoveredRegisterSchema).exactOptional(),
  pausedSubscriptions: z.array(pausedSubscriptionSchema).exactOptional(),
});

/** `seal` and `reconfigure` of a Restate cluster. */
const endLogResultDocumentSchema = plannedResult(endLogPlanSchema.shape, {
  result: logTailSchema,
});

/**
 * The schema of every `--json` result by command name, as `vlog-dr schema` lists them. `runs list` is
 * `runs-list`.
 */
export const RESULT_SCHEMAS: Readonly<Record<string, z.ZodType>> = {
  backup: backupResultSchema,
  'backup-follow': followEventSchema,
  'backups-diff': backupsDiffResultSchema,
  'backups-list': backupsListResultSchema,
  'backups-prune': backupsPruneResultSchema,
  'backups-show': backupsShowResultSchema,
  'backups-test-restore': z.union([testRestoreResultSchema, pointTestedSchema, restateTestedSchema]),
  'backups-verify': backupsVerifyResultSchema,
  doctor: doctorResultSchema,
  'drill-list': drillListSchema,
  'drill-run': drillRunSchema,
  'drill-shadow': z.union([shadowResultSchema, rehearsalResultSchema]),
  assess: assessmentSchema,
  /** With `--json`, a command that fails prints this instead of its result. */
  error: z.object({
    error: z.object({
      code: z.string(),
      title: z.string(),
      message: z.string(),
      hint: z.string(),
      context: z.record(z.string(), z.unknown()),
    }),
  }),
  admit: admitResultSchema,
  fence: fenceResultSchema,
  'force-new-cluster': z.union([forceNewClusterResultSchema, registersResultSchema]),
  reconfigure: z.union([
    reconfigureResultSchema,
    severalLogsResultDocumentSchema,
    endLogResultDocumentSchema,
  ]),
  'empty-nodes': emptyNodesResultSchema,
  repair: z.union([repairResultSchema, restateRepairResultSchema]),
  restore: z.union([
    restoreResultSchema,
    restorePointResultSchema,
    restoreAsResultSchema,
    restoreClusterResultSchema,
    restoreStateResultSchema,
    resumedSubscriptionsSchema,
  ]),
  'history-query': historyQuerySchema,
  'history-diff': historyDiffSchema,
  'history-show': historyShowSchema,
  'restore-point-create': pointCreatedSchema,
  'restore-point-list': pointsListSchema,
  'restore-point-release': pointReleasedSchema,
  'restore-point-show': pointShownSchema,
  'restore-point-verify': pointsVerifiedSchema,
  retire: retireResultSchema,
  seal: z.union([sealResultSchema, severalLogsResultDocumentSchema, endLogResultDocumentSchema]),
  init: initResultSchema,
  'keys-create': keyMadeSchema,
  'keys-list': keysListSchema,
  'keys-revoke': keysRevokeSchema,
  'keys-rotate': keyMadeSchema,
  'log-append': logAppendResultSchema,
  'log-create': logCreateResultSchema,
  'log-dismiss': logDismissResultSchema,
  'log-export': logExportResultSchema,
  'log-read': logReadResultSchema,
  'log-tail': logTailResultSchema,
  'log-trim': logTrimResultSchema,
  guide: guideSchema,
  place: placeResultSchema,
  'playbook-answers': playbookAnswersSchema,
  'playbook-lint': playbookLintSchema,
  'playbook-list': playbookListSchema,
  'playbook-resume': playbookRunResultSchema,
  'playbook-report': playbookReportSchema,
  'playbook-run': playbookRunResultSchema,
  'playbook-show': playbookShowSchema,
  'rebuild-metastore': z.union([rebuildResultSchema, registersResultSchema]),
  'runs-list': runsResultSchema,
  'runs-report': incidentReportSchema,
  'runs-show': runResultSchema,
  'sandbox-copy-metastore': sandboxCopyMetaStoreSchema,
  'sandbox-corrupt': sandboxCorruptSchema,
  'sandbox-down': sandboxVerbSchema,
  'sandbox-kill': sandboxVerbSchema,
  'sandbox-load': sandboxLoadSchema,
  'sandbox-lose-metastore': sandboxLoseMetaStoreSchema,
  'sandbox-pause': sandboxVerbSchema,
  'sandbox-replace': sandboxVerbSchema,
  'sandbox-resume': sandboxVerbSchema,
  'sandbox-start': sandboxVerbSchema,
  'sandbox-status': sandboxStatusSchema,
  'sandbox-strand': sandboxStrandSchema,
  'sandbox-up': sandboxStatusSchema,
  'sandbox-wipe': sandboxVerbSchema,
  'standby-abandon': abandonResultSchema,
  'standby-follow': standbyEventSchema,
  'standby-promote': promoteResultSchema,
  'standby-status': standbyStatusSchema,
  'standby-switchover': promoteResultSchema,
  verify: z.union([verificationSchema, ackedResultSchema]),
};

/** The fields that every document has in addition to its result. */
export const versionedSchema = z.looseObject({ schemaVersion: z.literal(1) });

/** Describes the JSON on stdout, not the decoded values. For example, a position is a string. */
function toJsonSchema(name: string): object | undefined {
  const schema = Object.hasOwn(RESULT_SCHEMAS, name) ? RESULT_SCHEMAS[name] : undefined;
  if (schema === undefined) return undefined;
  const document = z.intersection(versionedSchema, schema);
  return { title: name, ...z.toJSONSchema(document, { io: 'input', unrepresentable: 'any' }) };
}

/** The configuration also has a schema, which editors use for completion. */
const CONFIG = 'config';

export const schemaCommand: Command<App> = async (app, words) => {
  const name = words.length === 0 ? undefined : words.join('-');
  const names = [...Object.keys(RESULT_SCHEMAS), CONFIG].sort();
  if (name === undefined) {
    app.out.result({ schemas: names }, () => names.join('\n'));
    return EXIT.done;
  }
  const schema = name === CONFIG ? configJsonSchema() : toJsonSchema(name);
  if (schema === undefined)
    throw usageError(`There is no schema named ${name}. The schemas are: ${names.join(', ')}.`);
  // A JSON Schema is a standalone document, so it never carries our `schemaVersion`, even with `--json`.
  await app.out.bytes(`${JSON.stringify(schema, undefined, 2)}\n`);
  return EXIT.done;
};
