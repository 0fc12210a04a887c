import { COMMANDS } from '../../../support/faults/commands.ts';
import { faultsOf } from '../../../support/faults/table.ts';

faultsOf(COMMANDS.admit, { strikes: 2 });
