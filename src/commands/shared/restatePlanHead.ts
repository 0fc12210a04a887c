import { z } from 'zod';
import { type Plan, planHead } from '../../plans/plan.ts';

/** The plan head for a Restate cluster, whose id is its fingerprint if that is known. */
export const restateHead = {
  ...planHead,
  cluster: z.strictObject({ id: z.string().regex(/^(\d{1,20}|unknown)$/), name: z.string() }),
};

export const replicationSchema = z.strictObject({
  node: z.number().int().min(1).exactOptional(),
  zone: z.number().int().min(1).exactOptional(),
  region: z.number().int().min(1).exactOptional(),
});

const RESTATE_KINDS = [
  'rebuild-registers',
  'end-log',
  'restore-registers',
  'restore-cluster',
  'restore-state',
  'restate-repair',
  'empty-nodes',
  'promote-standby',
  'abandon-promotion',
];

export function isRestatePlan(plan: Plan): boolean {
  return RESTATE_KINDS.includes(plan.kind);
}
