export { applyRestorePoint, planRestorePoint } from './native/point/apply.ts';
export { patienceFor } from './restate/repository/apply.ts';
export { restoreReadingOnce } from './restate/repository/command.ts';
export { layOut, openSource, storeRecords } from './restate/repository/load.ts';
export { findPoint, formatTime, type Selected, verifyPointData } from './restate/repository/select.ts';
export { verifyRestatePoint } from './restate/volumes/observe.ts';
