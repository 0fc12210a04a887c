import { expect, test } from 'vitest';
import { parseConfigText } from '../../../../src/config/parse.ts';
import { PortError, usageError } from '../../../../src/core/errors.ts';
import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { ConfigReloader } from '../../../../src/engines/daemon/reload.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const FIRST = `cluster: {name: orders, id: 11111111-1111-4111-8111-111111111111}
metaStore: {kind: file, dir: registers}
logServers: [{id: s1, url: "http://127.0.0.1:1", location: eu/a/r1}]
repository:
  url: s3://backups/orders
  retention: {mode: governance, days: 7}
`;
const MOVED = FIRST.replace('127.0.0.1', '127.0.0.2');

/** The file has each of these contents for one poll. `undefined` is a missing file. */
async function reload(contents: (string | undefined)[], { refusals = 0 } = {}) {
  const clock = new VirtualClock();
  const startedAt = clock.now();
  const stop = new AbortController();
  const readText = async () => {
    const poll = (clock.now() - startedAt) / 1_000;
    if (poll === contents.length) stop.abort();
    return contents[poll - 1] ?? Promise.reject(usageError('The file does not exist.'));
  };
  const file = 'vlog-dr.yaml';
  const source = { file, text: FIRST, reread: async () => parseConfigText(await readText(), file) };
  const events: string[] = [];
  const alarms = new Alarms(({ event, message }) => events.push(event === 'alarm' ? message : event));
  const first = { text: FIRST, config: { ...parseConfigText(FIRST, file), source } };
  const reloader = new ConfigReloader({ clock, alarms, readText, reporter: silentReporter }, first);
  let attempts = 0;
  const adopted = await reloader.next(stop.signal, async ({ text }) => {
    if (++attempts > refusals) return text;
    throw new PortError('unavailable', { subject: 'MetaStore', message: 'it is down' });
  });
  return { adopted, events };
}

test('the states through which an editor passes are ignored', async () => {
  const whole = `${MOVED}durability: majority\n`;
  expect(await reload([FIRST, undefined, '', MOVED, whole, whole])).toEqual({ adopted: whole, events: [] });
});

test.for([
  ['not valid YAML', `${FIRST}[`],
  ['does not exist', undefined],
  ['another cluster', FIRST.replace('11111111', '22222222')],
  ['no longer names the repository', FIRST.replace(/repository.*/s, '')],
  ['turns off Object Lock', FIRST.replace(/ {2}retention.*/, '')],
])('an edit raises an alarm until it is undone: %s', async ([reason = '', text]) => {
  expect(await reload([text, text, text, FIRST])).toEqual({
    adopted: undefined,
    events: [expect.stringContaining(reason), 'cleared'],
  });
});

test('an edit is adopted as soon as the servers that it names answer', async () => {
  expect(await reload(Array(60).fill(MOVED), { refusals: 2 })).toEqual({
    adopted: MOVED,
    events: [expect.stringContaining('it is down'), 'cleared'],
  });
});
