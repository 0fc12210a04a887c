import { carryOutAll } from '../../../support/remedies/nativeLab.ts';
import { UPKEEP_CASES } from '../../../support/remedies/upkeepCases.ts';

carryOutAll(UPKEEP_CASES);
