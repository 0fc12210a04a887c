import { describe, expect, it } from 'vitest';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { DrError } from '../../../src/core/errors.ts';
import type { Assessment } from '../../../src/core/findings/assessment.ts';
import type { FindingCode } from '../../../src/core/findings/finding.ts';
import { assertFits, chooseForFinding, fitting } from '../../../src/guide/choose.ts';
import { unmet } from '../../../src/guide/conditions.ts';
import { summarize } from '../../../src/guide/summary.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { seen } from '../../support/scriptedRunner.ts';

const playbooks = [...shippedPlaybooks().values()];

interface Given {
  readonly kind?: 'restate' | 'etcd';
  readonly health?: 'ok' | 'lost';
  readonly findings?: readonly FindingCode[];
  /** The number of nodes, out of three, that have joined and cache the registers. The others are waiting. */
  readonly joined?: number;
  readonly writable?: boolean;
}

function assessment({
  kind = 'restate',
  health = 'ok',
  findings = [],
  joined = 3,
  writable = true,
}: Given): Assessment {
  const made = seen(findings, { kind, engine: 'restate' });
  return {
    ...made,
    metaStore: { ...made.metaStore, health },
    logServers: made.logServers.map((server, index) => ({
      ...server,
      state: index < joined ? ('ok' as const) : ('waiting' as const),
      node: {
        id: `N${index + 1}`,
        address: `http://${server.id}:5122`,
        storage: 'read-write',
        remembers: index < joined ? { bifrost_config: 3 } : {},
      },
    })),
    logs: made.logs.map((log) => ({ ...log, writable })),
  };
}

const fits = (given: Given) => fitting(playbooks, assessment(given)).map(({ id }) => id);

describe('the playbook chosen for a Restate cluster', () => {
  it.each<[string, Given, string[]]>([
    ['when nothing is wrong', {}, []],
    [
      'when the store is lost and a node is still joined',
      { health: 'lost', findings: ['METASTORE_LOST'], joined: 1 },
      ['restate-metadata-lost'],
    ],
    [
      'when the store is lost and no node is joined',
      { health: 'lost', findings: ['METASTORE_LOST'], joined: 0 },
      ['restate-awaiting-provisioning'],
    ],
    [
      'when etcd is empty',
      { kind: 'etcd', health: 'lost', findings: ['METASTORE_LOST'] },
      ['restate-etcd-lost'],
    ],
    [
      'when etcd is unreachable and no node is joined',
      { kind: 'etcd', health: 'lost', findings: ['METASTORE_UNREACHABLE'], joined: 0 },
      ['restate-etcd-lost'],
    ],
    [
      'when every node is lost',
      { health: 'lost', findings: ['METASTORE_UNREACHABLE', 'SERVER_UNREACHABLE'], joined: 0 },
      ['restate-awaiting-provisioning', 'restate-cluster-lost', 'restate-point-in-time'],
    ],
    [
      'when some nodes are unreachable',
      { findings: ['SERVER_UNREACHABLE'], joined: 2 },
      ['restate-logserver-lost'],
    ],
    [
      'when too many nodes are unreachable to seal a log',
      { findings: ['LOGLET_UNSEALABLE', 'SERVER_UNREACHABLE'], joined: 1, writable: false },
      ['restate-logserver-lost'],
    ],
    [
      'when a segment is under-replicated',
      { findings: ['SEGMENT_UNDER_REPLICATED'] },
      ['restate-fewer-copies'],
    ],
    [
      'when a log is stuck sealed',
      { findings: ['LOG_STUCK_SEALED'], writable: false },
      ['restate-log-stuck'],
    ],
    [
      'when a log is stuck sealed and its loglet is unsealable',
      { findings: ['LOGLET_UNSEALABLE', 'LOG_STUCK_SEALED'], writable: false },
      ['restate-logserver-lost'],
    ],
    [
      'does not exist when the cluster was provisioned again',
      { health: 'lost', findings: ['METASTORE_LOST', 'WRONG_CLUSTER'], joined: 1 },
      [],
    ],
  ])('%s', (_, given, ids) => {
    expect(fits(given)).toEqual(ids);
  });

  it('is never one for native clusters, and the refusal names the Restate playbook', () => {
    const lost = playbooks.find(({ id }) => id === 'metastore-lost');
    const assessed = assessment({ health: 'lost', findings: ['METASTORE_LOST'], joined: 1 });
    let refusal: unknown;
    try {
      if (lost !== undefined) assertFits(lost, assessed, playbooks);
    } catch (error) {
      refusal = error;
    }
    expect(refusal).toBeInstanceOf(DrError);
    expect(refusal).toMatchObject({
      code: 'E_PLAYBOOK_UNFIT',
      message: expect.stringContaining('metastore-lost is for native clusters, and prod is a Restate one'),
      hint: expect.stringContaining('restate-metadata-lost'),
    });
  });
});

it('the backup condition finds a backup even when no log-server is reachable', () => {
  const lost = assessment({ health: 'lost', findings: ['METASTORE_LOST'], joined: 0 });
  const backup = { ...lost.backup, lastVersion: 7 };
  const facts = { assessment: { ...lost, backup, logs: [] }, answers: new Map(), files: new Map() };
  expect(unmet({ backup: 'some' }, facts)).toEqual([]);
  expect(unmet({ backup: 'none' }, facts)).not.toEqual([]);
});

describe('the summary of the situation', () => {
  it('warns against `restatectl provision`, and says whether the log takes appends', () => {
    const told = summarize(
      assessment({ health: 'lost', findings: ['METASTORE_LOST'], joined: 1, writable: false }),
    );
    expect(told.wrong).toBe('The metadata store is gone.');
    expect(told.works).toBe('Log 1 takes no appends.');
    expect(told.doNot).toContain('`restatectl provision`');
  });
});

describe('the playbook chosen for the code of a finding', () => {
  const choose = (code: FindingCode, state: Assessment) => chooseForFinding(code, playbooks, state).id;

  it('depends on the engine and on the state of the cluster', () => {
    expect(choose('CLUSTER_LOST', seen(['CLUSTER_LOST']))).toBe('all-disks-lost');
    expect(choose('CLUSTER_LOST', assessment({ findings: ['CLUSTER_LOST'] }))).toBe('restate-all-disks-lost');
    const lost = { health: 'lost', findings: ['METASTORE_LOST'] } as const;
    expect(choose('METASTORE_LOST', assessment(lost))).toBe('restate-metadata-lost');
    expect(choose('METASTORE_LOST', assessment({ ...lost, kind: 'etcd' }))).toBe('restate-etcd-lost');
  });

  it('is refused if the finding is absent, or if another finding rules the playbook out', () => {
    expect(() => choose('CLUSTER_LOST', seen([]))).toThrow('has no finding CLUSTER_LOST');
    expect(() => choose('CLUSTER_LOST', seen(['CLUSTER_LOST', 'FORK']))).toThrow('No playbook for');
  });

  it('is a planned restore only if the finding names it', () => {
    const down = assessment({
      health: 'lost',
      findings: ['METASTORE_UNREACHABLE', 'SERVER_UNREACHABLE'],
      joined: 0,
    });
    expect(() => choose('SERVER_UNREACHABLE', down)).toThrow('No playbook for');
    const empty = seen(['RESTORE_AVAILABLE']);
    const findings = empty.findings.map((finding) => ({ ...finding, playbook: 'cluster-lost' }));
    expect(choose('RESTORE_AVAILABLE', { ...empty, findings })).toBe('cluster-lost');
  });
});

it.each<[string, Record<string, string | undefined>, string]>([
  ['is marked as having lost its data', { n3: '--rejoin' }, 'gone'],
  ['is marked, but its directory holds its log-store', { n3: '--readmit' }, 'wait'],
  ['is only down', { n3: undefined }, 'wait'],
  ['is marked, while another one is only down', { n2: undefined, n3: '--rejoin' }, 'wait'],
])('recommends by the evidence whether to wait for a node that %s', (_, nodes, recommended) => {
  const findings = Object.entries(nodes).flatMap(([name, flag]) => [
    { code: 'SERVER_UNREACHABLE', servers: [name], next: null },
    ...(flag
      ? [{ code: 'STORAGE_DATA_LOSS', servers: [name], next: nextCommand('repair', flag, name) }]
      : []),
  ]);
  const input = { assessment: { ...assessment({}), findings }, answers: new Map(), files: new Map() };
  const [step] = playbooks.find(({ id }) => id === 'restate-logserver-lost').steps;
  const fitting = step.options.find(
    ({ recommendedWhen }) => recommendedWhen && unmet(recommendedWhen, input).length === 0,
  );
  expect(fitting?.id ?? step.recommended).toBe(recommended);
});
