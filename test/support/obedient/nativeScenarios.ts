import type { ScenarioTable } from './scenario.ts';

export const NATIVE_SCENARIOS: ScenarioTable = {};
