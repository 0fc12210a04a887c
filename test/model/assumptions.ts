import type { Selection } from '../../src/core/restate/objects/selection.ts';
import { draftRestoreCluster } from '../../src/verbs/restore/restate/repository/plan.ts';

/** The statements of a plan that excuse a result. Each is looked up in the text that the operator reads. */

function listAssumptions(selection: Selection): readonly string[] {
  const request = {
    cluster: { name: 'lab', id: selection.source.fingerprint },
    plannedAt: 0,
    isSigned: true,
    acceptUnproven: true,
    acceptRunning: [],
    requirements: { versions: [], features: [] },
  };
  return draftRestoreCluster(selection, { nodes: [], problems: [] }, request).assumptions;
}

/** Whether the plan says that the base's deployments and rules may be later than the moment. */
export function assumesBaseInForce(selection: Selection): boolean {
  const statement = 'The listed deployments and rules were already in force at this moment.';
  return listAssumptions(selection).some((one) => one.startsWith(statement));
}

/** Whether the plan says that the snapshot of this log may be from before a rollback. */
export function assumesNoRollback(selection: Selection, logId: number): boolean {
  const statement =
    /^No rollback of the old nodes’ volumes discarded records that are in the snapshots of these logs: ([\d, ]+)\./;
  return listAssumptions(selection).some((one) => statement.exec(one)?.[1]?.split(', ').includes(`${logId}`));
}
