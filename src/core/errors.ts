import { ERROR_CATALOGUE, type ErrorCode } from './errorCatalogue.ts';

/**
 * The statement that a failed call changed nothing. A run omits it if its earlier steps did change something.
 */
export class NoChange {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export const NOTHING_CHANGED = new NoChange('Nothing was changed.');
export const NOTHING_WRITTEN = new NoChange('Nothing was written.');

/** A sentence that says what is true of the data after a failure. */
export type Effect = NoChange | string;

interface Details {
  readonly message: string;
  /** Follows the message. */
  readonly effect?: Effect;
  readonly hint?: string;
  readonly context?: Record<string, unknown>;
  readonly cause?: unknown;
}

/**
 * An error that stops a command. It tells the user what happened, the state of the data, and what to do next.
 * An unhealthy cluster is reported as a finding instead, and a bug in vlog-dr as an assertion failure.
 */
export class DrError extends Error {
  readonly code: ErrorCode;
  readonly title: string;
  /** The message without its statement that nothing was changed. */
  readonly problem: string;
  /** What to do next. */
  readonly hint: string;
  /** Machine-readable details. They must never include secrets. */
  readonly context: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, details: Details) {
    const { message, effect, cause } = details;
    const said = effect instanceof NoChange ? effect.text : effect;
    super(said === undefined ? message : `${message} ${said}`, cause === undefined ? undefined : { cause });
    this.problem = effect instanceof NoChange ? message : this.message;
    this.name = 'DrError';
    this.code = code;
    this.title = ERROR_CATALOGUE[code].title;
    this.hint = details.hint ?? ERROR_CATALOGUE[code].hint;
    this.context = details.context ?? {};
  }
}

/** Creates the error of a call that changed nothing. */
export function refusal(code: ErrorCode, details: Omit<Details, 'effect'>): DrError {
  return new DrError(code, { ...details, effect: NOTHING_CHANGED });
}

export function usageError(message: string): DrError {
  return new DrError('E_USAGE', { message: `${message} Nothing was done.`, context: { problem: message } });
}

/**
 * The ways in which a port can fail. Each driver translates its own errors to these once, at its boundary.
 * `unavailable` guarantees that the call had no effect. After `outcomeUnknown` it may have had one, so the
 * caller must read the state back before it decides what to do.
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
  /** The call that failed, such as `s3 seal` or `etcd compareAndSet`. */
  readonly subject: string;
  /** The message without the subject. */
  readonly detail: string;
  /** Whether the same call may succeed a moment later. */
  readonly isTransient: boolean;
  /** Advice for the operator, if the usual advice for this kind of failure would mislead. */
  readonly hint: string | undefined;

  constructor(
    failure: PortFailure,
    details: { subject: string; message: string; isTransient?: boolean; hint?: string; cause?: unknown },
  ) {
    super(
      `${details.subject}: ${details.message}`,
      details.cause === undefined ? undefined : { cause: details.cause },
    );
    this.name = 'PortError';
    this.failure = failure;
    this.subject = details.subject;
    this.detail = details.message;
    this.hint = details.hint;
    this.isTransient = details.isTransient ?? (failure === 'unavailable' || failure === 'outcomeUnknown');
  }
}

export const FREE_SPACE =
  'Give it more space, or delete old backups with `vlog-dr backups prune --data` and lower values for `--older-than` and `--keep`.';

/** The repository answers, but refuses a write because it is full or over its quota. */
export class RepositoryFull extends PortError {
  override readonly hint = `The repository is full. ${FREE_SPACE}`;
}

/** The store lacks conditional writes, so nothing is written to the repository in it. */
export class UnsuitableStore extends PortError {
  constructor(url: string, fault: 'ignores' | 'rejects', cause?: PortError) {
    super('denied', {
      subject: url,
      message:
        `the store ${fault} conditional writes, so it cannot hold a repository: ` +
        "one writer could overwrite another writer's backup",
      hint: 'Use a store that supports conditional writes. Copy any existing repository to it.',
      cause,
    });
  }
}

/**
 * The running version of the engine does not offer this call. The error's kind is `notFound`, so callers that
 * can do without the call need no special case.
 */
export class NotOffered extends PortError {
  constructor(details: { subject: string; message: string }) {
    super('notFound', details);
  }
}

/** The Restate node does not offer this call because it lacks the role `admin`, whatever its version. */
export class NotAdmin extends NotOffered {
  override readonly hint =
    'Start a node that has the role admin, or add `"admin"` to `roles` in the configuration of a node and ' +
    'restart it. Then run the command again.';

  constructor(subject: string) {
    super({ subject, message: 'the call needs a node with the role admin, and none has answered' });
  }
}

/**
 * The bytes pass their checksum but are in a format that this version cannot read. They must not be treated
 * as damage.
 */
export class UnknownVersion extends PortError {
  constructor(subject: string, cause?: unknown) {
    const message =
      'it is intact, but was written by a newer version of vlog-dr. Upgrade, and do not delete it';
    super('unavailable', { subject, message, isTransient: false, cause });
  }
}

/** The server has answered, so it is running. However, the answer is an unknown error, or cannot be decoded. */
export class UnexpectedReply extends PortError {}

/** No source of credentials has supplied any, so no request was sent. */
export class NoCredentials extends PortError {}

/** The object is in an archive storage class. It is listed, but cannot be read until it is restored there. */
export class ArchivedObject extends PortError {}

export function isPortError(error: unknown, ...failures: PortFailure[]): error is PortError {
  return error instanceof PortError && (failures.length === 0 || failures.includes(error.failure));
}

/** An error that the program expects and can report. Any other error is a bug. */
export type Failure = DrError | PortError;

export function isFailure(error: unknown): error is Failure {
  return error instanceof DrError || error instanceof PortError;
}

/**
 * Runs `call`, and returns a `PortError` of the given kinds (by default, of any kind) instead of throwing it.
 */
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

/**
 * Runs `call`, and returns `undefined` in place of a `DrError` with one of these codes (by default, any
 * code).
 */
export async function ignoreDrError<T>(
  call: () => T | Promise<T>,
  ...codes: ErrorCode[]
): Promise<T | undefined> {
  try {
    return await call();
  } catch (error) {
    if (error instanceof DrError && (codes.length === 0 || codes.includes(error.code))) return undefined;
    throw error;
  }
}

/** A `catch` handler that turns an expected failure into a value, and rethrows a bug. */
export function asFailure(error: unknown): Failure {
  if (isFailure(error)) return error;
  throw error;
}

/** Returns the message of any thrown value. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

const CAUSE_LENGTH = 300;

/**
 * Formats a thrown value as one sentence on one line. It accepts any value, because an SDK may throw
 * anything.
 */
export function causeOf(error: unknown): string {
  const message = error instanceof Error ? error.message || error.name : String(error);
  const line = message.replaceAll(/\s+/g, ' ').trim().slice(0, CAUSE_LENGTH);
  return /[.!?]$/.test(line) ? line : `${line}.`;
}

/**
 * Like `causeOf`, but omits the failed call. Use it in a sentence that already says what could not be done.
 */
export function reasonOf(error: unknown): string {
  return causeOf(error instanceof PortError ? error.detail : error);
}

/** Makes a switch over a union exhaustive: a new case does not compile until it is handled. */
export function assertNever(value: never): never {
  throw new Error(`unreachable: ${JSON.stringify(value)}`);
}

/** Runs a synchronous look-up, and returns `undefined` if the record is damaged. */
export function ignoreCorruption<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    return orDamaged(error);
  }
}

/** A `catch` handler that treats a damaged value as absent and rethrows any other error. */
export function orDamaged(error: unknown): undefined {
  if (!isPortError(error, 'corrupt')) throw error;
}
