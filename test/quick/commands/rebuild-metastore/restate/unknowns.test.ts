import { describe, expect, test } from 'vitest';
import { unknownsBeyond } from '../../../../../src/commands/rebuild-metastore/restate/replan.ts';
import type { RegistersPlan } from '../../../../../src/commands/rebuild-metastore/restate/schema.ts';

type Unknown = Partial<RegistersPlan['unknowns'][number]>;

const planWith = (unknown: Unknown): RegistersPlan =>
  ({
    nodes: [],
    unknowns: [{ what: 'the table', consequence: 'New words.', ...unknown }],
  }) as unknown as RegistersPlan;
const changes = (reviewed: Unknown, now: Unknown): string[] =>
  unknownsBeyond(planWith(reviewed), planWith(now));

describe('an unknown setting that is found when a plan is applied', () => {
  test('is accepted if it was reviewed with different wording', () => {
    expect(
      changes({ code: 'RULES', what: 'old words', consequence: 'Old words.' }, { code: 'RULES' }),
    ).toEqual([]);
  });

  test('is rejected if a different unknown was reviewed with the same wording', () => {
    expect(changes({ code: 'RULES' }, { code: 'PARTITION_TABLE' })).toEqual([
      'no source reports the table now',
    ]);
  });

  test('is rejected if its guess has changed', () => {
    expect(
      changes({ code: 'PARTITION_TABLE', guess: '24' }, { code: 'PARTITION_TABLE', guess: '12' }),
    ).toEqual(['the guess for the table is now 12, not 24']);
  });

  test.each([
    ['features and locations of the nodes', 'FEATURES'],
    ['the partition table', 'PARTITION_TABLE'],
    ['services and deployments', 'SERVICES'],
    ['services and deployments that were registered after backup 7', 'SERVICES_SINCE_BACKUP'],
    ['limits and concurrency rules', 'RULES'],
    ['which nodes hold the state of a partition', 'PARTITION_HOLDERS'],
  ] as const)('is matched to the wording "%s" in a plan from an earlier release', (what, code) => {
    const released = { what, consequence: 'Old words.' };
    expect(changes(released, { code, guess: '4' })).toEqual([]);
    expect(changes(released, { code: 'RECORD_FORMAT' })).toHaveLength(1);
  });
});
