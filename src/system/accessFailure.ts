import { isPortError, UnexpectedReply } from '../core/errors.ts';
import type { AccessFailure } from '../core/evidence.ts';
import { errorCodes, tlsFailure } from './network.ts';

/** Distinguishes a server that this machine cannot use from one that is unreachable. */
export function classifyAccessFailure(error: unknown): AccessFailure | undefined {
  if (error instanceof UnexpectedReply) return 'reply';
  if (!isPortError(error, 'denied')) return undefined;
  return tlsFailure(errorCodes(error)) === undefined ? 'credentials' : 'tls';
}
