import { METASTORE_CASES, SLOWEST } from '../../../support/remedies/metaStoreCases.ts';
import { carryOutAll } from '../../../support/remedies/nativeLab.ts';

carryOutAll(METASTORE_CASES.filter(({ codes }) => !SLOWEST.includes(codes[0])));
