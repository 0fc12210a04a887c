import { HISTORY_CASES } from '../../../support/remedies/historyCases.ts';
import { carryOutAll } from '../../../support/remedies/nativeLab.ts';

carryOutAll(HISTORY_CASES);
