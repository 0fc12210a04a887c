import { shellText } from '../core/commandLine.ts';
import { type DrError, refusal } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { EXPLAINED } from '../core/findings/finding.ts';
import { codesIn, holds, selectFindings, unmet } from './conditions.ts';
import type { Playbook } from './format.ts';

export const NO_ANSWERS = { answers: new Map(), files: new Map() } as const;

/** Returns the playbooks that fit the assessment, the most urgent first. Pure. */
export function fitting(playbooks: readonly Playbook[], assessment: Assessment): Playbook[] {
  const input = { assessment, ...NO_ANSWERS };
  return playbooks
    .filter(
      ({ drivers, appliesWhen }) => drivers.includes(assessment.cluster.engine) && holds(appliesWhen, input),
    )
    .filter((playbook) => playbook.severity === 'planned' || !fitsOnlyNotes(playbook, assessment))
    .sort((a, b) => urgency(a, assessment) - urgency(b, assessment));
}

/**
 * Returns the playbook for a current finding: the one that `assess` names if it fits, and otherwise the most
 * urgent recovery that addresses the finding. Throws `E_PLAYBOOK_UNFIT` if there is none.
 */
export function chooseForFinding(
  code: string,
  playbooks: readonly Playbook[],
  assessment: Assessment,
): Playbook {
  const findings = assessment.findings.filter((finding) => finding.code === code);
  if (findings.length === 0) throw unfit(`The cluster has no finding ${code}.`, assessment, playbooks);
  const candidates = fitting(playbooks, assessment);
  const named = candidates.find(({ id }) => findings.some(({ playbook }) => playbook === id));
  if (named !== undefined) return named;
  const recovery = candidates
    .filter(({ severity }) => severity !== 'planned')
    .find((playbook) => reasonsFor(playbook, assessment).some((reason) => reason.code === code));
  if (recovery !== undefined) return recovery;
  throw unfit(`No playbook for ${code} fits the state of the cluster.`, assessment, playbooks);
}

/** The codes of the findings that a playbook is meant for. Findings that rule it out are not among them. */
export function listAddressedCodes({ appliesWhen }: Playbook): string[] {
  const { not: _, ...isFor } = appliesWhen;
  return codesIn(isFor);
}

/** A note describes the chosen design of the cluster, such as a thin margin, and no recovery ends it. */
function fitsOnlyNotes(playbook: Playbook, assessment: Assessment): boolean {
  const reasons = reasonsFor(playbook, assessment);
  return reasons.length > 0 && reasons.every(({ severity }) => severity === 'info');
}

/** Findings that make a playbook fit, worst first. */
export function reasonsFor({ appliesWhen }: Playbook, assessment: Assessment): Assessment['findings'] {
  return selectFindings(codesIn(appliesWhen), assessment);
}

const WEIGHT = { critical: 0, warning: 1, planned: 2 } as const;
const RANK: ReadonlyMap<string, number> = new Map(Object.keys(EXPLAINED).map((code, rank) => [code, rank]));
const worstRank = (codes: readonly string[]) =>
  Math.min(RANK.size, ...codes.map((code) => RANK.get(code) ?? RANK.size));

/** Ranks a playbook by its own severity, then by the worst finding that it addresses. */
function urgency(playbook: Playbook, assessment: Assessment): number {
  const codes = reasonsFor(playbook, assessment).map(({ code }) => code);
  return WEIGHT[playbook.severity] * 1_000 + worstRank(codes);
}

/**
 * Whether `first` addresses a current finding that is worse than every finding that `other` is meant for. For
 * example, an unfinished run for a damaged disk must wait while the MetaStore is lost.
 */
export function comesBefore(first: Playbook, other: Playbook, assessment: Assessment): boolean {
  const now = worstRank(reasonsFor(first, assessment).map(({ code }) => code));
  return first.id !== other.id && now < worstRank(listAddressedCodes(other));
}

const DRIVER = { native: 'native', restate: 'Restate' } as const;

/** Throws `E_PLAYBOOK_UNFIT` if the playbook does not fit the assessment, and names the playbooks that do. */
export function assertFits(playbook: Playbook, assessment: Assessment, others: readonly Playbook[]): void {
  const driver = assessment.cluster.engine;
  const refuse = (why: string) => unfit(`Playbook ${playbook.id} ${why}`, assessment, others);
  const supported = playbook.drivers.map((one) => DRIVER[one]).join(' and ');
  if (!playbook.drivers.includes(driver))
    throw refuse(`is for ${supported} clusters, and ${assessment.cluster.name} is a ${DRIVER[driver]} one.`);
  const reasons = unmet(playbook.appliesWhen, { assessment, ...NO_ANSWERS });
  if (reasons.length > 0) throw refuse(`does not fit the state of the cluster: ${reasons.join(' ')}`);
}

/** Builds the error that refuses a step or a playbook, and lists the playbooks that fit instead. */
export function unfit(message: string, assessment: Assessment, playbooks: readonly Playbook[]): DrError {
  const right = fitting(playbooks, assessment).filter((one) => one.severity !== 'planned');
  const [first] = right;
  return refusal('E_PLAYBOOK_UNFIT', {
    message,
    hint:
      first === undefined
        ? assessment.verdict === 'ok'
          ? 'Nothing is wrong with the cluster.'
          : 'No playbook fits. `vlog-dr assess` shows what is wrong.'
        : `These playbooks fit: ${right.map((one) => `\`vlog-dr playbook run ${shellText([one.id])}\``).join(', ')}.`,
    context: { fits: right.map((one) => one.id), reasons: message },
  });
}
