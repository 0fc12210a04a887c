export { applyRestorePoint, planRestorePoint } from './native/point/apply.ts';
export { takeSnapshots, updateConfiguration } from './restate/repository/apply.ts';
export { assertCompatible } from './restate/repository/checks.ts';
export { restoreReadingOnce } from './restate/repository/command.ts';
export { assertOwnDestination } from './restate/repository/copy.ts';
export { withDestination } from './restate/repository/destination.ts';
export { RestoreTimer } from './restate/repository/measure.ts';
export { findObstacles, listCandidates } from './restate/repository/plan.ts';
export { backUp } from './restate/repository/record.ts';
export { findClusterAt, findPoint, formatTime, verifyPointData } from './restate/repository/select.ts';
export { describeServices } from './restate/repository/servicesText.ts';
export { observeNodes } from './restate/repository/target.ts';
export { findChanges } from './restate/state/changes.ts';
export {
  type OpenMoment,
  openMoment,
  requireRestate,
  resolveMoment,
  resolveTime,
} from './restate/state/moment.ts';
export { preparePastNode } from './restate/state/pastNode.ts';
export { describeChange } from './restate/state/plan.ts';
export { assertServiceExists, readObjectOptions, selectObjects } from './restate/state/request.ts';
export { encodeDifference, formatDifferences, formatObject } from './restate/state/text.ts';
export { verifyRestatePoint } from './restate/volumes/observe.ts';
