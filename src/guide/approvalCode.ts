import { createHash } from 'node:crypto';

/** The code may be read out by telephone, so characters that look or sound alike are left out. */
const LETTERS = '23456789ABCDEFGHJKMNPQRSTVWXYZ';

/**
 * The code with which a second person approves a plan (`--two-person`). It is no secret and does not identify that
 * person: it only shows that it was computed from this exact plan.
 */
export function approvalCode(planId: string): string {
  const digest = createHash('sha256').update(`vlog-dr approval ${planId}`).digest();
  const letters = [...digest.subarray(0, 8)].map((byte) => LETTERS[byte % LETTERS.length]).join('');
  return `${letters.slice(0, 4)}-${letters.slice(4)}`;
}
