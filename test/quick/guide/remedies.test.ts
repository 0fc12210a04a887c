import { expect, it } from 'vitest';
import { parseCommandLine } from '../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { nextCommand, shellWords } from '../../../src/core/commandLine.ts';
import type { Assessment } from '../../../src/core/findings/assessment.ts';
import { reportFinding } from '../../../src/core/findings/causes.ts';
import { EXPLAINED, type FindingCode } from '../../../src/core/findings/finding.ts';
import { findRemedy } from '../../../src/core/findings/remedies.ts';
import {
  adviseAfterPlaybook,
  adviseBeforePlaybook,
  adviseWithoutPlaybook,
} from '../../../src/guide/advice.ts';
import type { Playbook } from '../../../src/guide/format.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { ScriptedHands, seen, walked } from '../../support/scriptedRunner.ts';
import { listWithoutRemedy } from '../../support/withoutRemedy.ts';

const CODES = Object.keys(EXPLAINED) as FindingCode[];
const shipped = [...shippedPlaybooks().values()];
const playbookOf = (id: string) => shipped.find((one) => one.id === id) as Playbook;

it('has a playbook, a command that acts or an instruction for every warning and critical finding', () => {
  expect(listWithoutRemedy(CODES.map((code) => reportFinding({ code, message: '' })))).toEqual([]);
});

it('names only valid command lines in its instructions', () => {
  const lines = CODES.flatMap((code) => findRemedy(code)?.match(/(?<=`vlog-dr )[^`]+/g) ?? []);
  expect(lines).not.toEqual([]);
  for (const line of lines)
    expect(parseCommandLine(COMMAND_TABLE, shellWords(line), { version: '', columns: 80 })).toHaveProperty(
      'invocation',
    );
});

it.each([
  ['DISK_FILLING', null, /DISK_FILLING.*Next: .*Free or add disk space/s],
  ['TLS_FAILED', nextCommand('doctor'), /Next: `vlog-dr doctor` .*renew/],
])('tells the operator how to end %s, for which there is no playbook', (code, command, advice) => {
  const next = command && { command, playbook: null, because: code };
  expect(adviseWithoutPlaybook({ ...seen([code]), next })).toMatch(advice);
});

it('warns before a playbook that does not cover the worst finding', () => {
  expect(adviseBeforePlaybook(shipped, seen(['TAIL_WENT_BACK', 'SEQUENCER_GONE']))).toContain(
    'TAIL_WENT_BACK',
  );
  expect(adviseBeforePlaybook(shipped, seen(['SEQUENCER_GONE']))).toBeUndefined();
});

it('does not send the operator back into the playbook that has just left a finding', () => {
  const command = nextCommand('verify', '--apply', '--accept-loss', '1');
  const left = { ...seen(['SEGMENT_LOST']), next: { command, playbook: null, because: 'SEGMENT_LOST' } };
  expect(adviseAfterPlaybook(playbookOf('segment-lost'), shipped, left)).toContain(`${command}`);
  expect(adviseAfterPlaybook(playbookOf('metastore-lost'), shipped, left)).toContain('vlog-dr guide');
});

it.each([
  [['s2', 's3'], 'admit --all'],
  [['s3'], 'reconfigure 1'],
])('with new disks in %j of three servers, begins to move the logs with `%s`', async (servers, first) => {
  const sight = seen(['LOG_NOT_WRITABLE', 'SERVER_UNADMITTED']);
  const cluster = new ScriptedHands({
    ...sight,
    findings: sight.findings.map((one) => ({ ...one, servers })),
    logServers: sight.logServers.map((one) =>
      servers.includes(one.id) ? { ...one, state: 'unadmitted' } : one,
    ),
  } as Assessment);
  cluster.person = () => ({ kind: 'answer', value: 'move' });
  cluster.onApply = () => {
    cluster.sight = seen([]);
  };
  await walked({ playbook: playbookOf('logservers-lost'), runner: cluster.runner(), events: [] });
  expect(cluster.planned[0]?.text).toBe(first);
});

it('names no playbook after it has said that none fits', () => {
  const assessment = seen(['RESTORE_UNFINISHED', 'METASTORE_LOST']);
  const advise = (command) =>
    adviseWithoutPlaybook({
      ...assessment,
      next: { command, playbook: 'metastore-lost', because: 'METASTORE_LOST' },
    });
  expect(advise(nextCommand('rebuild-metastore', '--from-loglets'))).toMatch(
    /No playbook fits\.\nNext: `vlog-dr rebuild-metastore --from-loglets`$/,
  );
  expect(advise(nextCommand('playbook run', 'metastore-lost'))).not.toContain('No playbook fits');
});
