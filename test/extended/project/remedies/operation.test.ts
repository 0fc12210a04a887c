import { carryOutAll } from '../../../support/remedies/nativeLab.ts';
import { OPERATION_CASES } from '../../../support/remedies/operationCases.ts';

carryOutAll(OPERATION_CASES);
