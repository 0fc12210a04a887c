import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { groupByCause, reportFinding } from '../../../../src/core/findings/causes.ts';
import { EXPLAINED, type FindingCode } from '../../../../src/core/findings/finding.ts';
import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { watchFindings } from '../../../../src/engines/daemon/findings.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

/** A code may be followed by the names of servers. */
type Round = string[] | 'fails';

/** Runs one session for each list of assessments. Each event is prefixed by the number of its assessment. */
async function watch(...sessions: Round[][]): Promise<string[]> {
  const events: string[] = [];
  let count = 0;
  const alarms = new Alarms(({ event, finding = 'unknown' }) => events.push(`${count} ${event} ${finding}`));
  const context = { clock: new VirtualClock(), alarms, reporter: silentReporter };
  for (const rounds of sessions) {
    const stop = new AbortController();
    const assess = async () => {
      const codes = rounds.shift() ?? [];
      count += 1;
      if (rounds.length === 0) stop.abort();
      if (codes === 'fails') throw new PortError('unavailable', { subject: 'test', message: 'down' });
      const findings = codes.map((text) => {
        const [code, ...serverIds] = text.split(' ');
        return reportFinding({ code, serverIds, message: '' });
      });
      return { causes: groupByCause(findings) };
    };
    await watchFindings(context, { firstAfterMs: 0, everyMs: 60_000, assess }, stop.signal);
  }
  return events;
}

test('every critical finding raises an alarm, and no other finding does', async () => {
  const codes = Object.keys(EXPLAINED) as FindingCode[];
  const critical = codes.filter((code) => EXPLAINED[code].severity === 'critical');
  expect(await watch([codes, codes, codes])).toEqual(critical.map((code) => `2 alarm ${code}`));
});

test('a finding that ends by the next assessment raises no alarm', async () => {
  expect(await watch([['LOG_NOT_WRITABLE'], [], ['LOG_NOT_WRITABLE'], ['LOG_STUCK_SEALED']])).toEqual([]);
});

test('a rolling restart raises an alarm only if a third assessment still reports its finding', async () => {
  const without = (...servers: string[]) => servers.map((names) => [`LOG_NOT_WRITABLE ${names}`]);
  expect(await watch([...without('s1', 's3'), []])).toEqual([]);
  expect(await watch(without('s1', 's2', 's3', 's1'))).toEqual(['3 alarm LOG_NOT_WRITABLE']);
  expect(await watch(without('s1', 's1 s2', 's3'))).toEqual(['2 alarm LOG_NOT_WRITABLE']);
});

test('an active alarm does not hide a second finding', async () => {
  expect(await watch([['FORK'], ['FORK', 'SEGMENT_LOST'], ['FORK', 'SEGMENT_LOST'], ['FORK']])).toEqual([
    '2 alarm FORK',
    '3 alarm SEGMENT_LOST',
    '4 cleared SEGMENT_LOST',
  ]);
});

test('failed assessments clear nothing, and raise an alarm of their own', async () => {
  expect(await watch([['FORK'], ['FORK'], 'fails', 'fails', ['FORK']])).toEqual([
    '2 alarm FORK',
    '4 alarm unknown',
    '5 cleared unknown',
  ]);
});

test('an alarm stays active across a reload', async () => {
  expect(await watch([['FORK'], ['FORK']], [['FORK'], []])).toEqual(['2 alarm FORK', '4 cleared FORK']);
});
