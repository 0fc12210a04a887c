import type { NextCommand } from '../commandLine.ts';
import type { AccessFailure } from '../evidence.ts';
import type { LogletId } from '../ids.ts';
import { BACKUP_FINDINGS } from './catalogue/backups.ts';
import { CONTROL_PLANE_FINDINGS } from './catalogue/controlPlane.ts';
import type { Explanation, Severity, Subject } from './catalogue/explanation.ts';
import { LOG_FINDINGS } from './catalogue/logs.ts';
import { NOTES } from './catalogue/notes.ts';
import { SERVER_FINDINGS } from './catalogue/servers.ts';

export type { Severity };

/** One thing that is wrong, about one log, loglet or server. */
export interface Finding extends Subject {
  readonly code: FindingCode;
  /** Overrides the code's default severity. */
  readonly severity?: Severity;
  /** Overrides the code's default playbook. `null` means that none applies. */
  readonly playbook?: string | null;
  /** Overrides the code's default command. `null` means that no command helps. */
  readonly next?: NextCommand | null;
  /** The commands of the remedy that are not done yet, if it has several. The first one takes the place of `next`. */
  readonly steps?: readonly NextCommand[];
  /** Full sentences that describe the problem and what it means for the data. */
  readonly message: string;
  readonly logletId?: LogletId;
  /** The sides of a fork, as `rebuild-metastore --choose-side` takes them. */
  readonly sides?: readonly string[];
}

/** A check is pure, and independent of all other checks. `State` is the part of a cluster that it reads. */
export type Check<State> = (state: State) => Finding | Finding[];

/**
 * The problems that a cluster can have. Codes are permanent, because scripts and playbooks depend on them. They
 * are listed worst first, which is the order in which findings are shown and in which `next` is chosen.
 */
const CODES = {
  ...CONTROL_PLANE_FINDINGS,
  ...LOG_FINDINGS,
  ...SERVER_FINDINGS,
  ...BACKUP_FINDINGS,
  ...NOTES,
};

export type FindingCode = keyof typeof CODES;
export const EXPLAINED: Readonly<Record<FindingCode, Explanation>> = CODES;

const WEIGHT: Readonly<Record<Severity, number>> = { critical: 0, warning: 1, info: 2 };

const RANK = new Map(Object.keys(EXPLAINED).map((code, rank) => [code, rank]));

type RankedFinding = Pick<Finding, 'code' | 'severity'>;

/** By severity, then in the order of the catalogue. */
export function worstFirst(a: RankedFinding, b: RankedFinding): number {
  return WEIGHT[severityOf(a)] - WEIGHT[severityOf(b)] || rankOf(a) - rankOf(b);
}

export function severityOf(finding: RankedFinding): Severity {
  return finding.severity ?? EXPLAINED[finding.code].severity;
}

function rankOf({ code }: RankedFinding): number {
  return RANK.get(code) ?? RANK.size;
}

/** Whether any of the findings asks for action. */
export function hasProblem(findings: readonly Finding[]): boolean {
  return findings.some((finding) => severityOf(finding) !== 'info');
}

/** The finding for a running server that this machine cannot use. */
export const ACCESS_CODES: Readonly<Record<AccessFailure, FindingCode>> = {
  credentials: 'CREDENTIALS_REFUSED',
  tls: 'TLS_FAILED',
  reply: 'UNEXPECTED_REPLY',
};

export function isAccessCode(code: string | undefined): boolean {
  return Object.values(ACCESS_CODES).some((one) => one === code);
}
