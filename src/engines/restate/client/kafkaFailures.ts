import type { ConnectionOptions } from 'node:tls';
import type { SASLOptions } from 'kafkajs';
import { messageOf } from '../../../core/errors.ts';
import { findExpiry, tlsFailure } from '../../../system/network.ts';

/** Explains the errors of the Kafka client, and decides which of them to retry. */

export interface Security {
  readonly sasl?: SASLOptions;
  readonly ssl?: ConnectionOptions;
}

interface Explanation {
  readonly message: string;
  readonly isTransient: boolean;
}

interface LibraryError extends Error {
  /** Absent if the library failed on a reply that was missing or malformed. Such a request is retried. */
  readonly retriable?: boolean;
  /** The name of an error code of Kafka's protocol. */
  readonly type?: string;
  readonly code?: number | string;
}

/** The retriable error codes that Kafka has added since the library's table was written. */
const NEWER_RETRIABLE = [89, 100, 103, 106, 122, 123];

/** The library keeps only the message and the code of a socket's error. */
export const OVERSIZED_REPLY = 'OVERSIZED_REPLY';

export function explainFailure(thrown: unknown, security: Security): Explanation {
  const error = findRootCause(thrown);
  const { name, message, type, code, retriable = true } = error;
  if (code === OVERSIZED_REPLY) return { message, isTransient: false };
  if (type === 'KAFKAJS_UNKNOWN_ERROR_CODE')
    return { message, isTransient: NEWER_RETRIABLE.includes(Number(/\d+$/.exec(message))) };
  if (name === 'KafkaJSSASLAuthenticationError')
    // The library gives this name to every failure during a login, including a lost connection.
    return { message: `the login failed (${message})`, isTransient: /connection|timed out/i.test(message) };
  if (type !== undefined) return { message: `${type} (${message})`, isTransient: retriable };
  const refusal = tlsFailure([String(code)]);
  if (refusal !== undefined) return { message: `${refusal} (${message})`, isTransient: false };
  const isClosed = name === 'KafkaJSConnectionClosedError' || code === 'ECONNRESET' || code === 'EPIPE';
  return isClosed ? explainClosed(security) : { message, isTransient: retriable };
}

/** When the library stops retrying, it wraps the error in one that is never retriable. */
function findRootCause(error: unknown): LibraryError {
  if (!(error instanceof Error)) return new Error(messageOf(error));
  return error.cause instanceof Error ? findRootCause(error.cause) : error;
}

/** A broker gives no reason when it closes a connection, and it also closes them when it restarts. */
function explainClosed({ sasl, ssl }: Security): Explanation {
  const closed = 'the broker closed the connection';
  const expiry = findExpiry(ssl?.cert?.toString());
  if (expiry !== undefined)
    return { message: `${closed}, and the client certificate expired on ${expiry}`, isTransient: false };
  const demands = [
    ...(sasl === undefined ? ['a login'] : []),
    ssl === undefined ? 'TLS' : 'another client certificate',
  ];
  return { message: `${closed}, as it does if it demands ${demands.join(' or ')}`, isTransient: true };
}
