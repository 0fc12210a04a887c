import { messageOf, PortError } from '../../core/errors.ts';

const DENIALS = ['NO_AUTH', 'AUTH_FAILED', 'INVALID_ACL', 'BAD_ARGUMENTS', 'NO_CHILDREN_FOR_EPHEMERALS'];
const CREDENTIALS_HINT =
  'Set VLOG_DR_ZOOKEEPER_AUTH to the user:password that created the znodes, or correct their ACLs.';

export function closedError(): PortError {
  return new PortError('unavailable', {
    subject: 'zookeeper',
    message: 'the client was closed',
    isTransient: false,
  });
}

/** One refusal is enough for `denied`, because a member that is down must not hide the reason of the others. */
export function connectError(failures: readonly { server: string; cause: unknown }[]): PortError {
  const reasons = failures.map(({ server, cause }) => `${server}: ${messageOf(cause)}`);
  const denials = failures.filter(({ cause }) => cause instanceof ConnectionLost && cause.isDenied);
  return new PortError(denials.length > 0 ? 'denied' : 'unavailable', {
    subject: 'zookeeper connect',
    message: `no server granted a session (${reasons.sort().join('; ')})`,
    isTransient: denials.length < failures.length,
    cause: denials[0]?.cause,
  });
}

const LOGIN_REQUIRED = '-124';

/** The error codes that are newer than the client library. */
const NEWER_CODES: Readonly<Record<string, string>> = {
  '-122': 'the request timed out on the server',
  [LOGIN_REQUIRED]:
    'the server demands a login. For a digest login (enforce.auth.enabled), set `username` and `passwordFile`. ' +
    'SASL (sessionRequireClientSASLAuth) is not supported',
  '-125': 'a quota of the server is exceeded',
  '-127': 'the server is throttling requests',
};

/** Explains an exception of the client library's decoder. */
export function explainUndecoded(message: string): { readonly reason: string; readonly isDenied: boolean } {
  const code = /^Unknown code: (-?\d+)/.exec(message)?.[1];
  if (code === undefined) return { reason: `cannot decode the reply (${message})`, isDenied: false };
  return {
    reason: NEWER_CODES[code] ?? `the server replied with the unknown error code ${code}`,
    isDenied: code === LOGIN_REQUIRED,
  };
}

export function replyError(name: string, code: string, isWrite: boolean): PortError {
  const details = { subject: `zookeeper ${name}`, message: `the server replied ${code}` };
  if (code === 'NO_AUTH') return new PortError('denied', { ...details, hint: CREDENTIALS_HINT });
  if (DENIALS.includes(code)) return new PortError('denied', details);
  return new PortError(isWrite ? 'outcomeUnknown' : 'unavailable', details);
}

/** The connection ended before the reply arrived. */
export class ConnectionLost extends Error {
  /**
   * Whether the server rejected the credentials or the TLS handshake failed, so that a retry cannot succeed.
   */
  readonly isDenied: boolean;

  constructor(reason: string, isDenied = false, cause?: unknown) {
    super(reason, cause === undefined ? undefined : { cause });
    this.isDenied = isDenied;
  }
}
