// The site's application. `write TARGET` appends all the time, and records each acknowledgement.
// `check TARGET` prints the acknowledged entries that a new client cannot read back.
// `start TARGET` creates the log unless it exists, as a service does at each start, and appends once.
// TARGET is a native cluster's configuration, or the ingress addresses of a Restate cluster.
import { randomUUID } from 'node:crypto';
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/** The manual gives an application no backup keys. This one shares the admin machine, so it hides their paths. */
async function connectWithoutKeys(shared) {
  const { connect } = await import('vlog-dr');
  const config = `${shared}.${randomUUID()}`;
  writeFileSync(config, readFileSync(shared, 'utf8').replace(/repository-(key|identity)-/g, 'absent-$&'));
  return await connect({ config, onWarning: console.error }).finally(() => rmSync(config));
}

async function connectNative(config) {
  const log = (await connectWithoutKeys(config)).log('payments');
  return {
    append: async (text) => Number(await log.append(text)),
    async listMissing(acknowledged) {
      const found = new Map();
      for (let from = 0n, to = await log.checkTail(); from < to; from += 1n) {
        try {
          for await (const { position, payload } of log.read({ from, to })) {
            found.set(Number(position), Buffer.from(payload).toString());
            from = position + 1n;
          }
        } catch (error) {
          if (error.code !== 'E_POSITIONS_LOST') throw error;
        }
      }
      return acknowledged.filter(({ position, text }) => found.get(position) !== text);
    },
  };
}

/** Spreads the calls over 16 objects, and so over all partitions. */
function connectRestate(addresses) {
  let calls = 0;
  async function call(key, handler, input) {
    calls += 1;
    const response = await fetch(`${addresses[calls % addresses.length]}/account/${key}/${handler}`, {
      method: 'POST',
      signal: AbortSignal.timeout(handler === 'read' ? 120_000 : 5_000),
      ...(input && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(input) }),
    });
    const body = await response.text();
    if (!response.ok) throw new Error(body);
    return body;
  }
  return {
    append: async (text) => void (await call(text.at(-1), 'receive', text)),
    async listMissing(acknowledged) {
      const books = await Promise.all([...'0123456789abcdef'].map((key) => call(key, 'read')));
      const found = new Set(books.flatMap((book) => JSON.parse(book).received));
      return acknowledged.filter(({ text }) => !found.has(text));
    },
  };
}

const [action, target] = process.argv.slice(2);
if (action === 'start') {
  const cluster = await connectWithoutKeys(target);
  await cluster.createLog('payments').catch((error) => {
    appendFileSync('starts', `${error.code}\n`);
    if (error.code !== 'E_EXISTS') throw error;
  });
  await cluster.log('payments').append('started');
  process.exit(0);
}
const client = target.startsWith('http') ? connectRestate(target.split(',')) : await connectNative(target);
if (action === 'check') {
  const acknowledged = readFileSync('acknowledged', 'utf8').split('\n').slice(0, -1).map(JSON.parse);
  writeFileSync('missing', JSON.stringify(await client.listMissing(acknowledged)));
  process.exit(0);
}
for (; ; await sleep(existsSync('hurry') ? 10 : 300)) {
  const text = `payment-${randomUUID()}`;
  if (existsSync('pause')) writeFileSync('paused', '');
  else
    await client.append(text).then(
      (position) => appendFileSync('acknowledged', `${JSON.stringify({ position, text, at: Date.now() })}\n`),
      (error) => console.error(`${error.code}: ${error.message}`),
    );
}
