import { defineSweep } from '../../../support/obedient/sweep.ts';

defineSweep('native');
