import { describe, expect, test } from 'vitest';
import type { Observation, RejectedEvidence } from '../../../../src/core/evidence.ts';
import { unsignedText } from '../../../../src/core/findings/checks/backups.ts';
import { severityOf } from '../../../../src/core/findings/findings.ts';
import { FENCEABLE, healthyWorld, REQUIRED, type World } from '../../../support/evidence.ts';
import { found, foundAs, look, observing, saidAs, wrong } from './look.ts';

const repositoryUrl = 's3://backups';
const SILENT: RejectedEvidence = { source: 'snapshot', name: repositoryUrl, problem: 'Connection refused.' };
const BROKEN: RejectedEvidence = { source: 'snapshot', name: 'orders/1/7', problem: 'Its digest is wrong.' };

test('that no repository is configured is worth knowing once there is a log', () => {
  const world = healthyWorld();
  expect(foundAs('BACKUP_MISSING', world).map(severityOf)).toEqual(['info']);
  world.register = undefined;
  world.drop('A');
  expect(found(world)).toEqual([]);
});

test('a repository that does not answer is not called empty', () => {
  const world = healthyWorld();
  const base = look(world);
  const problem = 'repository: connection refused.';
  const rejected = [{ source: 'snapshot' as const, name: 's3://backups', problem }];
  const observation = { ...base.observation, rejected };
  expect(wrong(world, { observation, repositoryUrl: 's3://backups' })).toEqual(['REPOSITORY_UNREACHABLE']);
  expect(wrong(world, { repositoryUrl: 's3://backups' })).toEqual(['BACKUP_MISSING']);
});

test('a damaged snapshot does not make its repository unreachable', () => {
  const world = healthyWorld();
  world.snapshot();
  expect(wrong(world, { repositoryUrl, ...observing(world, { rejected: [BROKEN] }) })).toEqual([
    'SNAPSHOT_BROKEN',
  ]);
});

test('the first unsigned object is named, and the others are counted', () => {
  const said = (...names: string[]) =>
    unsignedText(
      names.map((name) => ({ name })),
      repositoryUrl,
    );
  expect(said('a')).toContain('signed a in s3://backups.');
  expect(said('a', 'b', 'c')).toContain('signed a and 2 more in s3://backups.');
});

describe('a log that requires snapshots', () => {
  const said = (world: World, seen: Partial<Observation>) =>
    saidAs('WRONG_REPOSITORY', world, { repositoryUrl, ...observing(world, seen) });
  const another = { ...FENCEABLE, repositoryId: 'another' };

  test('is content with the repository that it names', () => {
    expect(said(healthyWorld({ snapshots: REQUIRED }), { repository: FENCEABLE })).toEqual([]);
  });

  test('misses its repository when none is configured', () => {
    expect(saidAs('WRONG_REPOSITORY', healthyWorld({ snapshots: REQUIRED }))).toEqual([
      expect.stringContaining('in repository repository-1, and no repository is configured.'),
    ]);
  });

  test.each<[string, Partial<Observation>, string]>([
    ['nothing', {}, 'is no repository yet'],
    ['another one', { repository: another }, 'is another one'],
    ['another one with a damaged snapshot', { repository: another, rejected: [BROKEN] }, 'is another one'],
  ])('misses its repository when %s is at the address', (_, seen, there) => {
    expect(said(healthyWorld({ snapshots: REQUIRED }), seen)).toEqual([
      expect.stringContaining(`and at s3://backups ${there}.`),
    ]);
  });

  test('misses a silent repository only once it takes no appends', () => {
    const world = healthyWorld({ snapshots: REQUIRED });
    expect(said(world, { rejected: [SILENT] })).toEqual([]);
    world.seal('A');
    expect(said(world, { rejected: [SILENT] })).toEqual([
      expect.stringContaining('and s3://backups cannot be read.'),
    ]);
  });
});

test('a log that does not require snapshots misses no repository, though it names one', () => {
  const world = healthyWorld({ snapshots: { ...REQUIRED, mode: 'off' } });
  expect(saidAs('WRONG_REPOSITORY', world)).toEqual([]);
});
