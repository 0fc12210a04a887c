import { planner } from '../../plans/steps.ts';
import { retireSteps } from './apply.ts';
import { draftRetire } from './draft.ts';

export const planRetire = planner(draftRetire, retireSteps);
