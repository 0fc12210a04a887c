import { carryOutAll, METASTORE_CASES, SLOWEST } from '../../support/remedies/metaStoreCases.ts';

carryOutAll(METASTORE_CASES.filter(({ codes }) => !SLOWEST.includes(codes[0])));
