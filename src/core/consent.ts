import type { Consent } from './native/reconstruct/consent.ts';

/**
 * The risks that an operator accepts, each with a flag of the same name and its meaning. `--yes` accepts none
 * of them.
 */
const WHOLE = {
  'old-metastore-destroyed':
    'You confirm that the old MetaStore can no longer accept writes. ' +
    'Otherwise two control planes may extend a log in different ways.',
  'repository-destroyed':
    'You confirm that the repository is permanently lost, and will never be used again.',
  destroyed: 'You confirm that every disk that this server ever had is destroyed.',
  'metastore-down': 'The log is sealed now, and accepts no appends until the MetaStore returns.',
  'production-fenced': 'You confirm that production cannot reach its clients, its deployments or Kafka.',
  'producers-stopped': 'You confirm that the listed producers send nothing until you have rewound them.',
} as const;
/** These flags name the log, node or cluster that the consent is for. */
const NAMING = {
  'accept-loss': 'The data that the plan lists as lost is given up, even if it was acknowledged.',
  'accept-unproven': 'Part of the plan is not proven. If its assumption is wrong, data may be missing.',
  'accept-running': 'If this cluster is still running, both clusters will call the same services.',
  'accept-overwrite': 'The data that the plan lists is overwritten, and its later changes are given up.',
  lost: 'You confirm that this node will never return with its data.',
  'set-aside':
    'Its data is no longer served, although it may be the newest. It is moved aside or left where it is, not deleted. ' +
    'If the plan says how to make that data readable, do that instead.',
} as const;

export type Risk =
  | { readonly kind: keyof typeof WHOLE; readonly subject?: undefined }
  | { readonly kind: keyof typeof NAMING; readonly subject: string };

export const RISK_MEANINGS: Readonly<Record<Risk['kind'], string>> = { ...WHOLE, ...NAMING };
export const RISK_KINDS = Object.keys(RISK_MEANINGS) as readonly Risk['kind'][];

/**
 * A risk as plans and journals store it, and as the operator types it: `--accept-loss orders`. A plan's id
 * covers this text. Only this file builds it or takes it apart.
 */
export type ConsentFlag = string & { readonly brand: 'ConsentFlag' };

export function isConsentFlag(text: string): text is ConsentFlag {
  return parseRisk(text) !== undefined;
}

export function encodeConsent({ kind, subject }: Risk): ConsentFlag {
  return (subject === undefined ? `--${kind}` : `--${kind} ${subject}`) as ConsentFlag;
}

export function decodeConsent(flag: ConsentFlag): Risk {
  const risk = parseRisk(flag);
  if (risk === undefined) throw new Error(`${JSON.stringify(flag)} is not a known consent`);
  return risk;
}

function parseRisk(text: string): Risk | undefined {
  const [, kind = '', subject] = /^--(\S+)(?: (.+))?$/s.exec(text) ?? [];
  if (subject === undefined) return isKeyOf(WHOLE, kind) ? { kind } : undefined;
  return isKeyOf(NAMING, kind) ? { kind, subject } : undefined;
}

function isKeyOf<Table extends object>(table: Table, key: string): key is string & keyof Table {
  return Object.hasOwn(table, key);
}

/** The losses that the operator accepts. A set of names is one, in which `all` has no special meaning. */
export interface AcceptedLoss {
  has(subject: string): boolean;
  /** The names that the operator has typed, if `has` also accepts others. */
  readonly names?: readonly string[];
}

/** Expands `all` to every log of the plan, unless one of the logs is itself named `all`. */
export function expandAll<Name extends string>(
  names: readonly string[],
  logs: readonly Name[],
): ReadonlySet<Name> {
  const isAll = names.includes('all') && !logs.some((log) => log === 'all');
  return new Set(isAll ? logs : (names as readonly Name[]));
}

export interface Consents {
  readonly needs: readonly ConsentFlag[];
  readonly given: readonly ConsentFlag[];
}

/** The consents of a plan that has these risks. `false` stands for a risk that the plan does not have. */
export function planConsents<R extends Risk>(
  risks: readonly (R | false)[],
  isAccepted: (risk: R) => boolean,
): Consents {
  const needed = risks.filter((risk) => risk !== false);
  return { needs: needed.map(encodeConsent), given: needed.filter(isAccepted).map(encodeConsent) };
}

/** The flags that the plan requires but that were not given. */
export function missingFlags({ needs, given }: Consents): ConsentFlag[] {
  return needs.filter((flag) => !given.includes(flag));
}

/** Without a `subject`, a consent for any subject counts. */
export function hasConsent(flags: readonly ConsentFlag[], kind: Risk['kind'], subject?: string): boolean {
  return flags
    .map(decodeConsent)
    .some((risk) => risk.kind === kind && (subject === undefined || risk.subject === subject));
}

/** The logs, nodes or clusters for which the flags accept this kind of risk. */
export function listSubjects(flags: readonly ConsentFlag[], kind: Risk['kind']): Set<string> {
  return new Set(flags.map(decodeConsent).flatMap((risk) => (risk.kind === kind && risk.subject) || []));
}

/** The arguments that give a consent on the command line. */
export function toArguments(flag: ConsentFlag): string[] {
  const { kind, subject } = decodeConsent(flag);
  return subject === undefined ? [`--${kind}`] : [`--${kind}`, subject];
}

/** The operator's statements for a native rebuild, as consent flags. */
export function listGiven(consent: Consent): ConsentFlag[] {
  const risks: Risk[] = [
    ...[...consent.acceptLoss].sort().map((subject): Risk => ({ kind: 'accept-loss', subject })),
    ...[...consent.acceptUnproven].sort().map((subject): Risk => ({ kind: 'accept-unproven', subject })),
  ];
  if (consent.oldMetaStoreDestroyed) risks.push({ kind: 'old-metastore-destroyed' });
  if (consent.repositoryDestroyed === true) risks.push({ kind: 'repository-destroyed' });
  return risks.map(encodeConsent);
}
