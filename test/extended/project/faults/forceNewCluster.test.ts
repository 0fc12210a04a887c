import { COMMANDS } from '../../../support/faults/commands.ts';
import { faultsOf } from '../../../support/faults/table.ts';

faultsOf(COMMANDS.forceNewCluster, { strikes: 2 });
