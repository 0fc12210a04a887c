import { describe, expect, test } from 'vitest';
import type { Observation, RejectedEvidence } from '../../../../src/core/evidence.ts';
import { findUnsigned } from '../../../../src/core/findings/backups.ts';
import { severityOf } from '../../../../src/core/findings/finding.ts';
import { FENCEABLE, healthyWorld, REQUIRED, type World } from '../../../support/evidence.ts';
import { found, foundAs, look, observing, saidAs, wrong } from './look.ts';

const repositoryUrl = 's3://backups';
const SILENT: RejectedEvidence = { source: 'snapshot', name: repositoryUrl, problem: 'Connection refused.' };
const BROKEN: RejectedEvidence = { source: 'snapshot', name: 'orders/1/7', problem: 'Its digest is wrong.' };

test('reports a missing repository as info, and only if a log exists', () => {
  const world = healthyWorld();
  expect(foundAs('BACKUP_MISSING', world).map(severityOf)).toEqual(['info']);
  world.register = undefined;
  world.drop('A');
  expect(found(world)).toEqual([]);
});

test('reports an unreachable repository as unreachable, not as a missing backup', () => {
  const world = healthyWorld();
  const base = look(world);
  const problem = 'repository: connection refused.';
  const rejected = [{ source: 'snapshot' as const, name: 's3://backups', problem }];
  const observation = { ...base.observation, rejected };
  expect(wrong(world, { observation, repositoryUrl: 's3://backups' })).toEqual(['REPOSITORY_UNREACHABLE']);
  expect(wrong(world, { repositoryUrl: 's3://backups' })).toEqual(['BACKUP_MISSING']);
});

test('does not report a repository as unreachable because of a damaged snapshot', () => {
  const world = healthyWorld();
  world.snapshot();
  expect(wrong(world, { repositoryUrl, ...observing(world, { rejected: [BROKEN] }) })).toEqual([
    'SNAPSHOT_BROKEN',
  ]);
});

test('names the first unsigned object and counts the others', () => {
  const said = (...names: string[]) =>
    findUnsigned(
      names.map((name) => ({ name })),
      repositoryUrl,
    )[0]?.message;
  expect(said('a')).toContain('signed a in s3://backups.');
  expect(said('a', 'b', 'c')).toContain('signed a and 2 more in s3://backups.');
});

describe('WRONG_REPOSITORY for a log that requires snapshots', () => {
  const said = (world: World, seen: Partial<Observation>) =>
    saidAs('WRONG_REPOSITORY', world, { repositoryUrl, ...observing(world, seen) });
  const another = { ...FENCEABLE, repositoryId: 'another' };

  test('is not reported if the repository is the one that the log names', () => {
    expect(said(healthyWorld({ snapshots: REQUIRED }), { repository: FENCEABLE })).toEqual([]);
  });

  test('is reported if no repository is configured', () => {
    expect(saidAs('WRONG_REPOSITORY', healthyWorld({ snapshots: REQUIRED }))).toEqual([
      expect.stringContaining('in repository repository-1, but no repository is configured.'),
    ]);
  });

  test.each<[string, Partial<Observation>, string]>([
    ['nothing', {}, 'there is no repository at s3://backups'],
    ['a different repository', { repository: another }, 'the repository at s3://backups is a different one'],
    [
      'a different repository with a damaged snapshot',
      { repository: another, rejected: [BROKEN] },
      'the repository at s3://backups is a different one',
    ],
  ])('is reported if %s is at the address of the repository', (_, seen, there) => {
    expect(said(healthyWorld({ snapshots: REQUIRED }), seen)).toEqual([
      expect.stringContaining(`but ${there}.`),
    ]);
  });

  test('is reported for an unreachable repository only after the log stops accepting appends', () => {
    const world = healthyWorld({ snapshots: REQUIRED });
    expect(said(world, { rejected: [SILENT] })).toEqual([]);
    world.seal('A');
    expect(said(world, { rejected: [SILENT] })).toEqual([
      expect.stringContaining('but s3://backups cannot be read.'),
    ]);
  });
});

test('does not report WRONG_REPOSITORY for a log that names a repository but does not require snapshots', () => {
  const world = healthyWorld({ snapshots: { ...REQUIRED, mode: 'off' } });
  expect(saidAs('WRONG_REPOSITORY', world)).toEqual([]);
});
