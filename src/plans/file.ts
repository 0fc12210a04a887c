import { z } from 'zod';
import { digestOf } from '../core/canonical.ts';
import { decodeJson, hasLaterVersion } from '../core/codec/chain.ts';
import { firstProblem, toJson, toJsonPieces } from '../core/codec/common.ts';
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
  /** The MetaStore that the plan was made for. Releases up to 0.4.0 did not save it. */
  readonly targetMetaStore?: string;
  /**
   * Present if an earlier release wrote the plan. Its digests only match the original `text`, so a run stores
   * that.
   */
  readonly earlier?: UpgradedPlan & { readonly text: string };
}

const trailerSchema = z.looseObject({
  evidence: evidenceOptionsSchema,
  targetMetaStore: z.string().exactOptional(),
  fileDigest: z.string(),
});

export function encodePlanFile(saved: SavedPlan): string {
  return saved.earlier?.text ?? `${toJson(planFile(saved), 2)}\n`;
}

function planFile({ plan, evidence, targetMetaStore }: SavedPlan) {
  const file = { ...plan, evidence, ...omitUndefined({ targetMetaStore }) };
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
 * Accepts only an unchanged file from this release or an earlier one, so that nothing is applied without
 * having been reviewed. Throws `E_BAD_PLAN`, or `E_UNKNOWN_VERSION` for an intact plan from a newer release.
 */
export function decodeSavedPlan<P extends Plan>(
  schema: z.ZodType<P>,
  name: string,
  text: string,
  upgradePlan?: (stored: Record<string, unknown>) => UpgradedPlan | undefined,
): SavedPlan<P> {
  const context = { file: name };
  const badPlan = (problem: string) =>
    refusal('E_BAD_PLAN', { message: `${name} is not a plan that can be applied. ${problem}`, context });
  const newerPlan = () =>
    refusal('E_UNKNOWN_VERSION', {
      message: `${name} was written by a newer version of vlog-dr.`,
      hint: 'Use the version that made the plan, or plan again with this one.',
      context,
    });
  if (text === '') throw badPlan('It is empty, or too large to read. Plan again.');
  const outer = decodeJson(trailerSchema, text);
  if (!outer.ok) throw outer.isUnknownVersion ? newerPlan() : badPlan(outer.problem);
  const { evidence, targetMetaStore, fileDigest, ...stored } = outer.value;
  const trailer = { evidence, ...omitUndefined({ targetMetaStore }) };
  const upgraded = upgradePlan?.(stored);
  const plan = schema.safeParse(upgraded?.plan ?? stored);
  const isIntact = matchesDigests(stored, trailer, fileDigest);
  if (!plan.success) {
    if (isIntact || hasLaterVersion(stored)) throw newerPlan();
    throw badPlan(firstProblem(plan.error));
  }
  if (!isIntact) throw badPlan('It does not match its own digest, so it was modified after it was saved.');
  return { plan: plan.data, ...trailer, ...(upgraded && { earlier: { ...upgraded, text } }) };
}

/** The digests cover the plan as it was stored, before any conversion. */
function matchesDigests(stored: Record<string, unknown>, trailer: object, fileDigest: string): boolean {
  const { planId, ...body } = stored;
  try {
    return digestOf(body) === planId && digestOf({ ...stored, ...trailer }) === fileDigest;
  } catch {
    // A value without a canonical form, such as a fraction, cannot have been written by any release.
    return false;
  }
}

export interface UpgradedPlan {
  readonly plan: Readonly<Record<string, unknown>>;
  /** Why the plan can be shown but must not be applied, and the command that replaces it. */
  readonly obsolete?: { readonly reason: string; readonly command: string };
}
