import type { ScenarioTable } from './scenario.ts';

export const RESTATE_SCENARIOS: ScenarioTable = {};
