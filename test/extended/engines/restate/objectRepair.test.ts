import { defineIncidents } from '../../../support/restate/incident/define.ts';

defineIncidents('1-100');
