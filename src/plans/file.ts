import { z } from 'zod';
import { digestOf } from '../core/canonical.ts';
import { decodeJson, hasLaterVersion } from '../core/codec/chain.ts';
import { firstProblem, toJson, toJsonPieces, UNTIL_FIRST_PROBLEM } from '../core/codec/common.ts';
import { omitUndefined } from '../core/compare.ts';
import { refusal } from '../core/errors.ts';
import { type EvidenceOptions, evidenceOptionsSchema } from '../core/evidence.ts';
import type { Plan } from './plan.ts';

/**
 * A saved plan. Its file holds the plan's fields, the evidence to read again at apply time, the name of its
 * MetaStore, and a digest over all of them.
 */
export interface SavedPlan<P extends Plan = Plan> {
  readonly plan: P;
  readonly evidence: EvidenceOptions;
  /** The MetaStore that the plan was made for. */
  readonly targetMetaStore: string;
}

const trailerSchema = z.looseObject({
  evidence: evidenceOptionsSchema,
  targetMetaStore: z.string().exactOptional(),
  fileDigest: z.string(),
});

export function encodePlanFile(saved: SavedPlan): string {
  return `${toJson(planFile(saved), 2)}\n`;
}

function planFile({ plan, evidence, targetMetaStore }: SavedPlan) {
  const file = { ...plan, evidence, targetMetaStore };
  return { ...file, fileDigest: digestOf(file) };
}

/**
 * Like `encodePlanFile`, but returns pieces if the text exceeds the maximum string length, as with hundreds
 * of thousands of segments.
 */
export function planFileText(saved: SavedPlan): string | AsyncIterable<string> {
  try {
    return encodePlanFile(saved);
  } catch (error) {
    if (error instanceof RangeError) return inPieces(planFile(saved));
    throw error;
  }
}

async function* inPieces(file: object): AsyncGenerator<string> {
  yield* toJsonPieces(file);
}

/**
 * Accepts only an unchanged file, so that nothing is applied without having been reviewed. Throws `E_BAD_PLAN`, or
 * `E_UNKNOWN_VERSION` for an intact plan in the format of another release.
 */
export function decodeSavedPlan<P extends Plan>(
  schema: z.ZodType<P>,
  name: string,
  text: string,
): SavedPlan<P> {
  const context = { file: name };
  const badPlan = (problem: string) =>
    refusal('E_BAD_PLAN', { message: `${name} is not a plan that can be applied. ${problem}`, context });
  const otherVersion = () =>
    refusal('E_UNKNOWN_VERSION', {
      message: `${name} was written by a release before 0.8.0, or by a newer version of vlog-dr.`,
      hint:
        'Plan again with this version. If an older release has applied a part of the plan, finish that run with 0.8.0, ' +
        'or run `vlog-dr assess` to see what remains.',
      context,
    });
  if (text === '') throw badPlan('It is empty, or too large to read. Plan again.');
  const outer = decodeJson(trailerSchema, text);
  if (!outer.ok) throw outer.isUnknownVersion ? otherVersion() : badPlan(outer.problem);
  const { evidence, targetMetaStore, fileDigest, ...stored } = outer.value;
  const plan = schema.safeParse(stored, UNTIL_FIRST_PROBLEM);
  const isIntact = matchesDigests(stored, { evidence, ...omitUndefined({ targetMetaStore }) }, fileDigest);
  if (!plan.success)
    throw isIntact || hasLaterVersion(stored) ? otherVersion() : badPlan(firstProblem(plan.error));
  if (!isIntact) throw badPlan('It does not match its own digest, so it was modified after it was saved.');
  if (targetMetaStore === undefined) throw otherVersion();
  return { plan: plan.data, evidence, targetMetaStore };
}

function matchesDigests(stored: Record<string, unknown>, trailer: object, fileDigest: string): boolean {
  const { planId, ...body } = stored;
  try {
    return digestOf(body) === planId && digestOf({ ...stored, ...trailer }) === fileDigest;
  } catch {
    // A value without a canonical form, such as a fraction, cannot have been written by any release.
    return false;
  }
}
