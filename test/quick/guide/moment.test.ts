import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import type { Playbook } from '../../../src/guide/format.ts';
import { playbookCommands } from '../../../src/guide/library.ts';
import { parsePlaybook } from '../../../src/guide/parse.ts';
import type { PlaybookEvent } from '../../../src/guide/progress.ts';
import { ScriptedHands, seen, walked } from '../../support/scriptedRunner.ts';

test.each(['restate-point-in-time', 'restate-all-disks-lost'])(
  '%s restores the same moment when it is resumed later',
  async (id) => {
    const text = await readFile(`playbooks/${id}.yaml`, 'utf8');
    const shipped = parsePlaybook(text, playbookCommands(COMMAND_TABLE)).playbook as Playbook;
    const steps = shipped.steps
      .filter((step) => ['moment', 'restore'].includes(step.id))
      .map((step) => ({ ...step, needs: undefined, verify: undefined }));
    const playbook = { ...shipped, steps } as Playbook;
    const hands = new ScriptedHands(seen([]));
    const events: PlaybookEvent[] = [];
    const options = { answers: { playbook: id, answers: { moment: '10 minutes ago' } } };
    const walk = () => walked({ playbook, runner: hands.runner(), events }, options);

    hands.absoluteTimes.set('10 minutes ago', '2026-03-01T14:05:00.000Z');
    hands.onApply = () => {
      throw new Error('killed');
    };
    await expect(walk()).rejects.toThrow('killed');

    hands.absoluteTimes.set('10 minutes ago', '2026-03-01T15:00:00.000Z');
    hands.onApply = () => {};
    await walk();
    expect(hands.planned.map((plan) => plan.text.split(' ')[2])).toEqual([
      '2026-03-01T14:05:00.000Z',
      '2026-03-01T14:05:00.000Z',
    ]);
  },
);
