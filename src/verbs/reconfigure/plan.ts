import { planner } from '../../plans/steps.ts';
import { reconfigureSteps } from './apply.ts';
import { draftReconfigure } from './draft.ts';

export const planReconfigure = planner(draftReconfigure, reconfigureSteps);
