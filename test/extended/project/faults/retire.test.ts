import { COMMANDS } from '../../../support/faults/commands.ts';
import { faultsOf } from '../../../support/faults/table.ts';

faultsOf(COMMANDS.retire, { strikes: 2, servers: 12 });
