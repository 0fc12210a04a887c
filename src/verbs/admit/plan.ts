import { planner } from '../../plans/steps.ts';
import { admitSteps } from './apply.ts';
import { draftAdmit } from './draft.ts';

export const planAdmit = planner(draftAdmit, admitSteps);
