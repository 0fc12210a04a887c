import { status } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import type { PortError } from '../../../src/core/errors.ts';
import { askedAgain, classifyNodeFailure, translate } from '../../../src/engines/restate/client/client.ts';

const failure = (code: number) =>
  translate({ subject: 'GetIdent', changes: false }, Object.assign(new Error('no'), { code, details: 'no' }));

/** A node that fails `failures` times and then answers. */
function node(code: number, failures: number) {
  let calls = 0;
  return async () => {
    calls += 1;
    if (calls <= failures) throw failure(code);
    return calls;
  };
}

test('a request that times out is retried once', async () => {
  expect(await askedAgain(node(status.DEADLINE_EXCEEDED, 1))).toBe(2);
  await expect(askedAgain(node(status.DEADLINE_EXCEEDED, 2))).rejects.toThrow('GetIdent');
});

test('a request to an unavailable node is not retried', async () => {
  await expect(askedAgain(node(status.UNAVAILABLE, 1))).rejects.toThrow('GetIdent');
});

test.each([
  [status.UNAUTHENTICATED, 'Received HTTP status code 401', 'credentials'],
  [status.PERMISSION_DENIED, 'Received HTTP status code 403', 'credentials'],
  [status.UNAVAILABLE, 'No connection established. Last error: Error: self-signed certificate.', 'tls'],
  [status.UNAVAILABLE, 'Last error: error:0A00010B:SSL routines:ssl3_get_record:wrong version number', 'tls'],
  // A port forward to a dead node accepts the connection and then closes it.
  [status.UNAVAILABLE, 'socket disconnected before secure TLS connection was established', undefined],
  [status.UNAVAILABLE, 'Last error: connect ECONNREFUSED 127.0.0.1:5122', undefined],
])('classifies status %i with "%s" as %s', (code, details, expected) => {
  const cause = Object.assign(new Error(details), { code, details });
  const error = translate({ subject: 'GetIdent', changes: false }, cause);
  expect(classifyNodeFailure(error as PortError)).toBe(expected);
});
