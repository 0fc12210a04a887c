// A client of the native log for the soak test. `ledger` keeps every entry. `queue` is read, trimmed and
// reconfigured all the time. Each acknowledgement is appended to a file, and a wrong entry raises an alarm.
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const [library, config, ackedFile] = process.argv.slice(2);
const { connect } = await import(library);
const KEPT_ENTRIES = 40n;

const cluster = await connect({ config, onWarning: console.error });
const [ledger, queue] = ['ledger', 'queue'].map((name) => cluster.log(name));
/** The acknowledged entries of the queue that have not been read back, by position. */
const unread = new Map();
let count = 0;

function print(event) {
  console.log(JSON.stringify({ ...event, at: Date.now() }));
}

async function append(log, size) {
  count += 1;
  const payload = `${process.pid}-${count}`.padEnd(size, '.');
  const position = await log.append(payload);
  appendFileSync(ackedFile, `${JSON.stringify({ log: log.name, position: Number(position), payload })}\n`);
  if (log === queue) unread.set(position, payload);
  print({ event: log.name });
}

async function consume() {
  const expected = new Map(unread);
  const tail = await queue.checkTail();
  const found = new Map();
  for await (const { position, payload } of queue.read())
    found.set(position, Buffer.from(payload).toString());
  for (const [position, payload] of expected) {
    if (found.get(position) !== payload) print({ event: 'alarm', kind: 'entryLost', message: `${position}` });
    unread.delete(position);
  }
  const before = [...unread.keys()].reduce((a, b) => (a < b ? a : b), tail - KEPT_ENTRIES);
  if (before > 0n) {
    appendFileSync(ackedFile, `${JSON.stringify({ log: queue.name, trimmedBefore: Number(before) })}\n`);
    await queue.trim(before);
  }
  await queue.reconfigure();
  print({ event: 'consumed' });
}

async function repeat(everyMs, act) {
  for (; ; await sleep(everyMs))
    await act().catch((error) => console.error(`${error.code}: ${error.message}`));
}

print({ event: 'started' });
await Promise.all([
  repeat(2_000, () => append(ledger, 20)),
  repeat(500, () => append(queue, 8_000)),
  repeat(10_000, consume),
]);
