import type { RunRecord } from '../run.ts';
import { acknowledgedIsThere } from './acknowledgedIsThere.ts';
import { assumptionsCanMatter } from './assumptionsCanMatter.ts';
import { chainIsTheOldOne } from './chainIsTheOldOne.ts';
import { contradictionIsReal } from './contradictionIsReal.ts';
import { deniedIsNotThere } from './deniedIsNotThere.ts';
import { installedIsStored } from './installedIsStored.ts';
import { lossIsWithinThePlan } from './lossIsWithinThePlan.ts';
import { noLogVanishes } from './noLogVanishes.ts';
import { nothingNewerIsHidden } from './nothingNewerIsHidden.ts';
import { nothingToDoIsTrue } from './nothingToDoIsTrue.ts';
import { onceInTheLog } from './onceInTheLog.ts';
import { oneEntryAtAPosition } from './oneEntryAtAPosition.ts';
import { oneLivingControlPlane } from './oneLivingControlPlane.ts';
import { pointsAreConsistent } from './pointsAreConsistent.ts';
import { provenHidesNoSide } from './provenHidesNoSide.ts';
import { provenIsTheOnlyOne } from './provenIsTheOnlyOne.ts';
import { servedStaysServed } from './servedStaysServed.ts';
import { snapshotComesFirst } from './snapshotComesFirst.ts';
import { tailsAreTrue } from './tailsAreTrue.ts';

export interface Violation {
  readonly invariant: string;
  readonly message: string;
}

export type Checker = (run: RunRecord) => Iterable<Violation>;

/** The invariants that are checked at the end of a run. The oracle checks the others as events happen. */
const CHECKERS: readonly Checker[] = [
  acknowledgedIsThere,
  oneEntryAtAPosition,
  oneLivingControlPlane,
  servedStaysServed,
  chainIsTheOldOne,
  nothingNewerIsHidden,
  installedIsStored,
  snapshotComesFirst,
  lossIsWithinThePlan,
  tailsAreTrue,
  pointsAreConsistent,
  deniedIsNotThere,
  onceInTheLog,
  nothingToDoIsTrue,
  provenIsTheOnlyOne,
  contradictionIsReal,
  noLogVanishes,
  assumptionsCanMatter,
];

/**
 * The other checkers assume that a position never gets two entries without consent. A restored register
 * breaks that assumption before any recovery runs.
 */
const AFTER_ROLLBACK: readonly Checker[] = [provenHidesNoSide, installedIsStored, deniedIsNotThere];

export function checkAll(run: RunRecord): Violation[] {
  const { rollback, mixedSteps, editedSteps } = run.world.scenario;
  // A history that runs in steps checks each plan and each accepted loss as it happens.
  const checkers = mixedSteps + editedSteps > 0 ? [] : rollback ? AFTER_ROLLBACK : CHECKERS;
  return [...run.world.oracle.violations, ...checkers.flatMap((check) => [...check(run)])];
}
