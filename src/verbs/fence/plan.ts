import { planner } from '../../plans/steps.ts';
import { fenceSteps } from './apply.ts';
import { draftFence } from './draft.ts';

export const planFence = planner(draftFence, fenceSteps);
