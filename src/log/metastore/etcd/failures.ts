import { DrError, PortError, type PortFailure, UnexpectedReply } from '../../../core/errors.ts';
import {
  errorCodes,
  explainClosedConnection,
  findExpiry,
  isBackendDown,
  isClosedConnection,
  NOT_SENT,
  tlsFailure,
} from '../../../system/network.ts';

/**
 * The failure of one request to one member. The effect `notDone` means that etcd certainly did nothing,
 * because the request was not sent or was refused. `lost` means that etcd may have executed it, or still may.
 */
export class EtcdError extends Error {
  readonly effect: 'notDone' | 'lost';
  readonly reason: Reason;

  constructor(effect: 'notDone' | 'lost', reason: Reason, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.effect = effect;
    this.reason = reason;
  }
}

/** An error response that does not show a lack of quorum, so the member and its cluster may be healthy. */
class UnexpectedError extends EtcdError {}

type Reason =
  | 'unreachable'
  | 'noLeader'
  | 'learner'
  | 'denied'
  | 'tokenExpired'
  | 'compacted'
  | 'tooLarge'
  | 'full'
  | 'noGateway';

/**
 * Known etcd error messages. They are matched by text, whichever status a given etcd version sends with them.
 */
const SAID: readonly (readonly [RegExp, Reason])[] = [
  [/invalid auth token|revision (in header|of auth store) is old/, 'tokenExpired'],
  [/permission denied|user name|invalid user|authentication|role name/, 'denied'],
  [/has been compacted/, 'compacted'],
  [/request is too large|larger than max/, 'tooLarge'],
  [/database space exceeded/, 'full'],
  [/not supported for learner/, 'learner'],
  [/future revision/, 'unreachable'],
];

/**
 * Errors from a member that has no leader. It may already have forwarded the change to the previous leader.
 */
const WITHOUT_LEADER = /no leader|leader changed|leader failure/;

/** Errors from a member that has lost its majority or its data, or that is starting or stopping. */
const NOT_SERVING =
  /timed out|deadline|cancel|proposal dropped|corrupt|stopped|not capable|closing|connection/;

const MEANING: Partial<Record<Reason, string>> = {
  full:
    'the database is full, and accepts no writes until it is compacted, defragmented, ' +
    'and its NOSPACE alarm is disarmed',
  learner: 'this member has no vote, and serves no clients until it is promoted',
  noGateway: 'this address is not an etcd of version 3.4 or later, or its JSON gateway is disabled',
};

const COMMON_NAME =
  'if authentication is enabled, the JSON gateway refuses client certificates that have a common name. ' +
  'Use a certificate without a CN, and set `username` and `passwordFile`';

/** Classifies an error response. Only a known kind of refusal guarantees that etcd did nothing. */
export function refusal(status: number, message: string): EtcdError {
  if (/CommonName of client/.test(message))
    return new EtcdError('notDone', 'denied', `${message}: ${COMMON_NAME}`);
  const known = SAID.find(([pattern]) => pattern.test(message))?.[1];
  // etcd checks its quota again when it applies a write. If that check fails, it applies the write nevertheless.
  if (known !== undefined)
    return new EtcdError(known === 'full' ? 'lost' : 'notDone', known, withMeaning(known, message));
  if (/too many requests/.test(message)) return new UnexpectedError('notDone', 'unreachable', message);
  if (WITHOUT_LEADER.test(message)) return new EtcdError('lost', 'noLeader', message);
  if (status === 401 || status === 403) return new EtcdError('notDone', 'denied', message);
  if (status === 404) return new EtcdError('notDone', 'noGateway', withMeaning('noGateway', message));
  // The gateway reports a cancelled call with 408 or 499, and etcd may have applied that call.
  const isCancelled = status === 408 || status === 499;
  const Failure =
    isCancelled || isBackendDown(status) || NOT_SERVING.test(message) ? EtcdError : UnexpectedError;
  return new Failure(isCancelled || status >= 500 ? 'lost' : 'notDone', 'unreachable', message);
}

/** For a write that was not sent, because it would exceed a member's quota. */
export function noRoom(endpoint: string): EtcdError {
  return new EtcdError('notDone', 'full', withMeaning('full', `${endpoint}: database space exceeded`));
}

function withMeaning(reason: Reason, message: string): string {
  const meaning = MEANING[reason];
  return meaning === undefined ? message : `${message}: ${meaning}`;
}

/** Whether a server has answered with an unexpected error, or is no JSON gateway of etcd that we understand. */
export function isUnexpected(error: unknown): boolean {
  if (!(error instanceof EtcdError)) return false;
  return error instanceof UnexpectedError || error.reason === 'noGateway' || isUnexpected(error.cause);
}

/** Whether a server has answered unexpectedly, or has failed the TLS handshake. */
export function isUnusable(error: unknown): boolean {
  return (
    isUnexpected(error) ||
    (error instanceof EtcdError && error.reason === 'denied' && error.cause !== undefined)
  );
}

export function isFromLearner(error: unknown): boolean {
  return error instanceof EtcdError && error.reason === 'learner';
}

/** Whether etcd has refused a login because it has authentication disabled. */
export function isLoginDisabled(error: unknown): boolean {
  return error instanceof EtcdError && error.message.includes('authentication is not enabled');
}

/** Classifies a request that got no response. `certificate` is our client certificate, in PEM format. */
export function noAnswer(endpoint: string, error: unknown, certificate?: string): EtcdError {
  const codes = errorCodes(error);
  const text = error instanceof Error ? error.message || codes.join(', ') : String(error);
  const message = `${endpoint}: ${text}`;
  const tls = tlsFailure(codes);
  if (tls !== undefined) return new EtcdError('notDone', 'denied', `${message} (${tls})`, error);
  if (codes.some((code) => NOT_SENT.includes(code)))
    return new EtcdError('notDone', 'unreachable', message, error);
  const expiry = findExpiry(certificate);
  // A server that rejects our certificate closes the connection without giving a reason.
  if (expiry !== undefined && isClosedConnection(error)) {
    const why =
      `the client certificate expired on ${expiry}, according to this machine's clock: ` +
      'renew it, or correct the clock';
    return new EtcdError('lost', 'denied', `${message} (${why})`, explainClosedConnection(certificate));
  }
  const hint =
    endpoint.startsWith('https:') && codes.includes('UND_ERR_SOCKET')
      ? ' (this also happens if the server requires a different client certificate)'
      : '';
  return new EtcdError('lost', 'unreachable', `${message}${hint}`, error);
}

/**
 * Converts an `EtcdError` into a `PortError` at the driver's boundary. `changes` means that a lost request
 * may have changed a register, and that reading it back did not settle the outcome.
 */
export function translate(subject: string, error: unknown, changes = false): unknown {
  if (error instanceof PortError || error instanceof DrError || !(error instanceof EtcdError)) return error;
  const isLasting = error.reason === 'full' || error.reason === 'noGateway';
  const Failure = isUnexpected(error) ? UnexpectedReply : PortError;
  return new Failure(toFailure(error, changes), {
    subject: `etcd ${subject}`,
    message: error.message,
    cause: error,
    ...(isLasting && { isTransient: false }),
  });
}

function toFailure({ effect, reason }: EtcdError, changes: boolean): PortFailure {
  if (changes && effect === 'lost') return 'outcomeUnknown';
  return reason === 'denied' || reason === 'tokenExpired' || reason === 'tooLarge' ? 'denied' : 'unavailable';
}

export async function translated<T>(subject: string, call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (error) {
    throw translate(subject, error);
  }
}
