import { expect, test } from 'vitest';
import { toDrError } from '../../../src/cli/terminal/failure.ts';
import { NotOffered, PortError, type PortFailure } from '../../../src/core/errors.ts';
import { from, type Part } from '../../../src/system/origin.ts';

const CASES: [part: Part, failure: PortFailure, code: string][] = [
  ['logServer', 'unavailable', 'E_UNREACHABLE'],
  ['metaStore', 'unavailable', 'E_METASTORE_UNAVAILABLE'],
  ['repository', 'unavailable', 'E_REPOSITORY_UNAVAILABLE'],
  ['repository', 'denied', 'E_DENIED'],
  ['repository', 'notFound', 'E_REPOSITORY_UNAVAILABLE'],
  ['metaStore', 'corrupt', 'E_CORRUPT'],
  ['metaStore', 'outcomeUnknown', 'E_OUTCOME_UNKNOWN'],
];

test.each(CASES)(
  'maps a %s failure of kind %s to %s, even in the middle of a stream',
  async (part, failure, code) => {
    const thrown = () => new PortError(failure, { subject: 'get 1', message: 'no' });
    const port = from(part, {
      ask: () => Promise.reject(thrown()),
      stream: async function* () {
        yield 1;
        throw thrown();
      },
    });
    const asked = await port.ask().catch((error: unknown) => toDrError(error));
    expect(asked).toMatchObject({ code });
    const streamed = await drain(port.stream()).catch((error: unknown) => toDrError(error));
    expect(streamed).toMatchObject({ code });
  },
);

test('keeps the advice of a MetaStore that reports damage', async () => {
  const error = new PortError('corrupt', { subject: 'etcd get', message: 'no version', hint: 'Delete it.' });
  const store = from('metaStore', { get: () => Promise.reject(error) });
  expect(await store.get().catch(toDrError)).toMatchObject({ code: 'E_CORRUPT', hint: 'Delete it.' });
});

test('a wrapped port keeps its private state', async () => {
  class Counter {
    #count = 0;
    async next(): Promise<number> {
      this.#count += 1;
      return this.#count;
    }
  }
  const counter = from('logServer', new Counter());
  expect([await counter.next(), await counter.next()]).toEqual([1, 2]);
});

test('maps an unexpected error, an abort and a full disk to their own error codes', () => {
  expect(toDrError(new TypeError('x is undefined'))).toMatchObject({ code: 'E_UNEXPECTED' });
  expect(toDrError(new DOMException('stop', 'AbortError'))).toMatchObject({ code: 'E_INTERRUPTED' });
  const full = Object.assign(new Error('no space'), { code: 'ENOSPC', syscall: 'write', path: '/x' });
  expect(toDrError(full)).toMatchObject({ code: 'E_DISK', context: { reason: 'ENOSPC' } });
});

test('reports E_VERSION_TOO_OLD when an older engine lacks a call', () => {
  const missing = new NotOffered({
    subject: 'restate TriggerCompaction',
    message: 'this node lacks the call',
  });
  expect(toDrError(missing)).toMatchObject({ code: 'E_VERSION_TOO_OLD' });
});

async function drain(stream: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of stream);
}
