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
});
