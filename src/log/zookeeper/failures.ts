import { PortError } from '../../core/errors.ts';
import type { ConnectionLost } from './connection.ts';

const DENIALS = ['NO_AUTH', 'AUTH_FAILED', 'INVALID_ACL', 'BAD_ARGUMENTS', 'NO_CHILDREN_FOR_EPHEMERALS'];
const CREDENTIALS_HINT =
  'Set VLOG_DR_ZOOKEEPER_AUTH to the user:password that created the znodes, or correct their ACLs.';

export function isLoss(error: unknown): error is ConnectionLost {
  return error instanceof Error && 'isDenied' in error;
}

export function closedError(): PortError {
  return new PortError('unavailable', {
    subject: 'zookeeper',
    message: 'the client was closed',
    isTransient: false,
  });
}

export function connectError(failures: readonly { server: string; cause: unknown }[]): PortError {
  const reasons = failures.map(
    ({ server, cause }) => `${server}: ${cause instanceof Error ? cause.message : cause}`,
  );
  const isDenied = failures.every(({ cause }) => isLoss(cause) && cause.isDenied);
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
