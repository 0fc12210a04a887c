import { describe, expect, test } from 'vitest';
import type { Assessment } from '../../../src/core/findings/assessment.ts';
import type { Runner } from '../../../src/guide/context.ts';
import type { Playbook } from '../../../src/guide/format.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { ScriptedHands, seen, walked } from '../../support/scriptedRunner.ts';

const shipped = shippedPlaybooks();
const find = (id: string) => shipped.get(`${id}.yaml`) as Playbook;

function withoutRegisters(kind: string): Assessment {
  const lost = seen(['METASTORE_LOST'], { kind });
  return { ...lost, logs: lost.logs.map((log) => ({ ...log, chainFrom: 'evidence' })) };
}

describe.each(['metastore-lost', 'metastore-lost-backup'])('%s', (id) => {
  const REBUILD = /^rebuild-metastore /;

  test.each<[string, Assessment, string | undefined, number, RegExp]>([
    [
      'restores a snapshot into an empty etcd',
      withoutRegisters('etcd'),
      'a.db',
      1,
      /^force-new-cluster --snapshot a\.db$/,
    ],
    ['rebuilds if the operator has no snapshot', withoutRegisters('zookeeper'), '', 1, REBUILD],
    [
      'needs no answer about a snapshot in an unattended run',
      withoutRegisters('etcd'),
      undefined,
      0,
      REBUILD,
    ],
    ['asks for no snapshot of a file MetaStore', withoutRegisters('file'), 'a.db', 0, REBUILD],
    [
      'asks for no snapshot while etcd has registers',
      seen(['METASTORE_LOST'], { kind: 'etcd' }),
      'a.db',
      0,
      REBUILD,
    ],
  ])('%s', async (_, sight, typed, questions, command) => {
    const cluster = new ScriptedHands(sight);
    const asked: string[] = [];
    if (typed !== undefined)
      cluster.person = (message) => {
        asked.push(message);
        return { kind: 'answer', value: typed };
      };
    cluster.onApply = () => {
      cluster.sight = seen([]);
    };
    await walked({ playbook: find(id), runner: cluster.runner(), events: [] }, { yes: true });
    expect(asked).toHaveLength(questions);
    expect(cluster.planned.map(({ text }) => text)).toEqual([expect.stringMatching(command)]);
  });
});

test.each<[string, string, Record<string, boolean>, string]>([
  ['metastore-member-lost', 'has no data', { m2: false }, 'replace'],
  ['metastore-member-lost', 'has data', { m2: true }, 'start'],
  ['metastore-member-lost', 'cannot be inspected', {}, 'start'],
  ['metastore-majority-lost', 'has no data', { m2: false }, 'gone'],
  ['metastore-majority-lost', 'has data', { m2: true }, 'start-them'],
])('%s recommends the right answer if the host %s', async (id, _, hasData, expected) => {
  const sight = seen(['METASTORE_DEGRADED'], { kind: 'etcd' });
  const members = [{ id: 'm2', endpoint: 'http://b:2379', state: 'unreachable' as const }];
  const cluster = new ScriptedHands({ ...sight, metaStore: { ...sight.metaStore, members } });
  const recommended: unknown[] = [];
  const scripted = cluster.runner();
  const runner: Runner = {
    ...scripted,
    inspectDownMembers: async () => Object.entries(hasData).map(([name, has]) => ({ name, hasData: has })),
    prompter: {
      ...scripted.prompter,
      interactive: true,
      guided: async ({ initial }) => {
        recommended.push(initial);
        return { kind: 'stop' };
      },
    },
  };
  await expect(walked({ playbook: find(id), runner, events: [] })).rejects.toMatchObject({ to: 'stop' });
  expect(recommended).toEqual([expected]);
  expect(cluster.said.includes('The host of m2 has no data')).toBe(hasData.m2 === false);
});
