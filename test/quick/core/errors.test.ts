import { expect, test } from 'vitest';
import { ERROR_CATALOGUE } from '../../../src/core/errorCatalogue.ts';
import {
  causeOf,
  DrError,
  messageOf,
  PortError,
  type PortFailure,
  reasonOf,
} from '../../../src/core/errors.ts';

const call = { subject: 's3 seal', message: 'no answer' };

test('an error takes its title and default hint from its code, and the hint can be overridden', () => {
  const { title, hint } = ERROR_CATALOGUE.E_CONFIG;
  expect(new DrError('E_CONFIG', { message: 'No servers.' })).toMatchObject({ title, hint });
  expect(new DrError('E_CONFIG', { message: 'No servers.', hint: 'Name one.' }).hint).toBe('Name one.');
});

test('an error prints its class name and keeps its cause', () => {
  const cause = new Error('ECONNRESET');
  const errors = [
    new DrError('E_CONFIG', { message: 'No servers.', cause }),
    new PortError('unavailable', { ...call, cause }),
  ];
  expect(errors.map(String)).toEqual(['DrError: No servers.', 'PortError: s3 seal: no answer']);
  for (const error of errors) expect(error.cause).toBe(cause);
});

test.each<[PortFailure, boolean]>([
  ['unavailable', true],
  ['outcomeUnknown', true],
  ['notFound', false],
  ['conflict', false],
  ['denied', false],
  ['corrupt', false],
])('a failure of kind %s has isTransient=%s unless the driver overrides it', (failure, is) => {
  expect(new PortError(failure, call).isTransient).toBe(is);
  expect(new PortError(failure, { ...call, isTransient: !is }).isTransient).toBe(!is);
});

test('messageOf returns a message for any thrown value', () => {
  expect([new Error('full'), 'full', 28].map(messageOf)).toEqual(['full', 'full', '28']);
});

test.each<[string, unknown, string]>([
  ['a message', new Error('The disk is full'), 'The disk is full.'],
  ['a whole sentence', new Error('Is it running?'), 'Is it running?'],
  ['several lines', new Error(' It failed:\n\tno route\n'), 'It failed: no route.'],
  ['a long message', new Error('x'.repeat(1_000)), `${'x'.repeat(300)}.`],
  ['an error without a message', new RangeError(), 'RangeError.'],
  ['a thrown value that is not an Error', 503, '503.'],
])('causeOf returns one sentence on one line for %s', (_, thrown, sentence) => {
  expect(causeOf(thrown)).toBe(sentence);
});

test('reasonOf returns the cause without the name of the failed call', () => {
  const failed = new PortError('unavailable', call);
  expect([causeOf(failed), reasonOf(failed)]).toEqual(['s3 seal: no answer.', 'no answer.']);
  expect(reasonOf(new Error('ENOSPC: no space left'))).toBe('ENOSPC: no space left.');
});
