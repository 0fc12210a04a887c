import { draftRestoreCluster } from '../../../src/commands/restore/restate/repository/draft.ts';
import type { Selection } from '../../../src/core/restate/objects/selection.ts';
import { durationText } from '../../../src/core/text.ts';

/** The statements of a plan that excuse a result. Each is looked up in the text that the operator reads. */

function draftPlan(selection: Selection) {
  const request = {
    cluster: { name: 'lab', id: selection.source.fingerprint },
    plannedAt: 0,
    isSigned: true,
    acceptUnproven: true,
    acceptRunning: [],
    requirements: { versions: [], features: [] },
  };
  return draftRestoreCluster(selection, { nodes: [], problems: [] }, request);
}

/** Whether the plan says by how much its moment precedes the requested time. */
export function statesDistance(selection: Selection, requested: number): boolean {
  const statement = `${durationText(requested - selection.at)} before the requested time`;
  return draftPlan(selection).problems.some((one) => one.includes(statement));
}

/** Whether the plan says that the base's deployments and rules may be later than the moment. */
export function assumesBaseInForce(selection: Selection): boolean {
  const statement = 'The listed deployments and rules were already in force at this moment.';
  return draftPlan(selection).assumptions.some((one) => one.startsWith(statement));
}

/** Whether the plan says that the snapshot of this log may be from before a rollback. */
export function assumesNoRollback(selection: Selection, logId: number): boolean {
  const statement =
    /^No rollback of the old nodes’ volumes discarded records that are in the snapshots of these logs: ([\d, ]+)\./;
  return draftPlan(selection).assumptions.some((one) =>
    statement.exec(one)?.[1]?.split(', ').includes(`${logId}`),
  );
}
