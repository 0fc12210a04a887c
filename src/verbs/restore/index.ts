export { applyRestorePoint, planRestorePoint } from './native/point/apply.ts';
export { restoreReadingOnce } from './restate/repository/command.ts';
export { findClusterAt, findPoint, formatTime, verifyPointData } from './restate/repository/select.ts';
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
