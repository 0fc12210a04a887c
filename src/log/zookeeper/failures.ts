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

export function connectError(failures: readonly { server: string; cause: unknown }[]): PortError {
  const reasons = failures.map(({ server, cause }) => `${server}: ${messageOf(cause)}`);
  const isDenied = failures.every(({ cause }) => cause instanceof ConnectionLost && cause.isDenied);
  return new PortError(isDenied ? 'denied' : 'unavailable', {
    subject: 'zookeeper connect',
    message: `no server granted a session (${reasons.sort().join('; ')})`,
  });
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

  constructor(reason: string, isDenied = false) {
    super(reason);
    this.isDenied = isDenied;
  }
}
