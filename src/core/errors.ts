import { ERROR_CATALOGUE, type ErrorCode } from './errorCatalogue.ts';

/**
 * We cannot go on: said to the user, with what happened, what is now true of the data, and what to do next.
 * (An ill cluster is a finding, not an error; our own bug is an assertion.)
 */
export class DrError extends Error {
  readonly code: ErrorCode;
  readonly title: string;
  /** What to do next. */
  readonly hint: string;
  /** Values for machines; never secrets. */
  readonly context: Readonly<Record<string, unknown>>;

  constructor(
    code: ErrorCode,
    details: { message: string; hint?: string; context?: Record<string, unknown>; cause?: unknown },
  ) {
    super(details.message, details.cause === undefined ? undefined : { cause: details.cause });
    this.name = 'DrError';
    this.code = code;
    this.title = ERROR_CATALOGUE[code].title;
    this.hint = details.hint ?? ERROR_CATALOGUE[code].hint;
    this.context = details.context ?? {};
  }
}

/**
 * The few ways in which a port fails. Drivers translate once, at their edge.
 * `unavailable`: it was certainly not done. `outcomeUnknown`: it may or may not have been done: read back, then decide.
 */
export const PORT_FAILURES = [
  'notFound',
  'conflict',
  'unavailable',
  'denied',
  'corrupt',
  'outcomeUnknown',
] as const;
export type PortFailure = (typeof PORT_FAILURES)[number];

export class PortError extends Error {
  readonly failure: PortFailure;
  /** What was asked: `s3 seal`, `etcd compareAndSet`. */
  readonly subject: string;
  /** The message without the subject. */
  readonly detail: string;
  /** Whether the same call may succeed a moment later. */
  readonly isTransient: boolean;

  constructor(
    failure: PortFailure,
    details: { subject: string; message: string; isTransient?: boolean; cause?: unknown },
  ) {
    super(
      `${details.subject}: ${details.message}`,
      details.cause === undefined ? undefined : { cause: details.cause },
    );
    this.name = 'PortError';
    this.failure = failure;
    this.subject = details.subject;
    this.detail = details.message;
    this.isTransient = details.isTransient ?? (failure === 'unavailable' || failure === 'outcomeUnknown');
  }
}

/** `notFound` for whoever can do without: the version of the engine that runs there has no such call. */
export class NotOffered extends PortError {
  constructor(details: { subject: string; message: string }) {
    super('notFound', details);
  }
}

/** The bytes pass their checksum but are in a format that this version cannot read. They must not be treated as damage. */
export class UnknownVersion extends PortError {
  constructor(subject: string, cause?: unknown) {
    const message =
      'it is intact, but was written by a newer version of vlog-dr. Upgrade, and do not delete it';
    super('unavailable', { subject, message, isTransient: false, cause });
  }
}

export function isPortError(error: unknown, ...failures: PortFailure[]): error is PortError {
  return error instanceof PortError && (failures.length === 0 || failures.includes(error.failure));
}

/** Runs `call`, and returns a `PortError` of the given kinds (by default, of any kind) instead of throwing it. */
export async function attempt<T>(call: () => Promise<T>, ...failures: PortFailure[]): Promise<T | PortError> {
  try {
    return await call();
  } catch (error) {
    if (isPortError(error, ...failures)) return error;
    throw error;
  }
}

/** Like `attempt`, but returns `undefined` in place of the error. */
export async function ignorePortError<T>(
  call: () => Promise<T>,
  ...failures: PortFailure[]
): Promise<T | undefined> {
  const result = await attempt(call, ...failures);
  return result instanceof PortError ? undefined : result;
}

/** Of whatever was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

const CAUSE_LENGTH = 300;

/** What others failed with, as one sentence on one line. It may be anything: an SDK throws what it likes. */
export function causeOf(error: unknown): string {
  const message = error instanceof Error ? error.message || error.name : String(error);
  const line = message.replaceAll(/\s+/g, ' ').trim().slice(0, CAUSE_LENGTH);
  return /[.!?]$/.test(line) ? line : `${line}.`;
}

/** Without the call that failed: for a sentence that says itself what could not be done. */
export function reasonOf(error: unknown): string {
  return causeOf(error instanceof PortError ? error.detail : error);
}

/** Closes a switch over a union: a new case does not compile until it is handled. */
export function assertNever(value: never): never {
  throw new Error(`unreachable: ${JSON.stringify(value)}`);
}
