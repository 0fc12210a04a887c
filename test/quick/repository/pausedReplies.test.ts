import { expect, onTestFinished, test, vi } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { type Attempt, readChunks } from '../../../src/repository/backends/progress.ts';
import { Requester } from '../../../src/repository/backends/requester.ts';
import { ORDINARY_ATTEMPTS } from '../../../src/repository/backends/retries.ts';
import { findSizeLimit } from '../../../src/repository/backends/sizeLimit.ts';
import { processBudget } from '../../../src/system/budget.ts';
import { readXmlReply } from '../../../src/system/input.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const CHUNK = Buffer.alloc(MIB);
const ABORTED = { name: 'Error', message: 'aborted', codes: ['ECONNRESET'] };

const READERS = {
  download: (body, attempt: Attempt) =>
    readChunks(body, { ...attempt, sizeLimit: findSizeLimit('a.json') }, () => ({
      'transfer-encoding': 'chunked',
    })),
  listing: (body, attempt: Attempt) => readXmlReply(body, attempt),
};

/** Other reads occupy all memory. Whenever a read has to wait, it gets its turn, and the next of them queues up. */
function crowdMemory(onWait: () => void): void {
  const begin = processBudget.beginRead.bind(processBudget);
  const [filling, others] = [begin(), [begin()]];
  filling.reserve(32 * MIB);
  others[0].reserve(32 * MIB);
  const spy = vi.spyOn(processBudget, 'beginRead').mockImplementation(() => {
    const read = begin();
    const reserve: typeof read.reserve = (...request) => {
      const pause = read.reserve(...request);
      if (pause === undefined) return undefined;
      onWait();
      others.push(begin());
      others[1].reserve(32 * MIB);
      others.shift().end();
      return pause;
    };
    return { ...read, reserve };
  });
  onTestFinished(async () => {
    spy.mockRestore();
    await new Promise(setImmediate);
    for (const read of [filling, ...others]) read.end();
  });
}

/** The store breaks every reply that the client has paused, and the first `failures` of the others. */
async function read(kind: keyof typeof READERS, failures: number): Promise<string[]> {
  const events: string[] = [];
  let failed = 0;
  crowdMemory(() => events.push('wait'));
  async function* reply() {
    events.push('send');
    yield CHUNK;
    if (events.at(-1) === 'wait' || failed++ < failures) throw ABORTED;
    yield CHUNK;
  }
  const service = { authenticate: async () => {}, describe: (failure) => failure };
  const requests = new Requester(service, {}, new VirtualClock());
  await requests.read('get', (attempt) => READERS[kind](reply(), attempt));
  return events;
}

test.each(['download', 'listing'] as const)(
  'a %s that broke during a pause waits for memory before it is sent again',
  async (kind) => {
    expect(await read(kind, 0)).toEqual(['send', 'wait', 'wait', 'send']);
  },
);

test('a download that broke during a pause keeps all of its attempts', async () => {
  const events = await read('download', ORDINARY_ATTEMPTS - 1);
  expect(events.filter((event) => event === 'send')).toHaveLength(ORDINARY_ATTEMPTS + 1);
});

test('a download that also breaks without a pause fails', async () => {
  await expect(read('download', ORDINARY_ATTEMPTS)).rejects.toMatchObject({ failure: 'unavailable' });
});
