import { describe, expect, test } from 'vitest';
import { planNewEtcd } from '../../../../src/commands/rebuild-metastore/restate/draft.ts';
import { NextCommand } from '../../../../src/core/commandLine.ts';
import { PortError } from '../../../../src/core/errors.ts';
import type { MemberHost, MemberStatus } from '../../../../src/engines/metastore/admin.ts';
import { adviseKeepingData } from '../../../../src/engines/metastore/newCluster/advice.ts';
import { checkMembersStep } from '../../../../src/engines/metastore/newCluster/hosts.ts';
import {
  leavesWork,
  listHostRisks,
  problemsOfMaking,
} from '../../../../src/engines/metastore/newCluster/plan.ts';
import { listTasks } from '../../../../src/engines/metastore/newCluster/tasks.ts';
import { RejectedCopy } from '../../../../src/engines/metastore/privateProcess.ts';
import { observeEtcd } from '../../../../src/engines/metastore/restateRemains.ts';
import { nameClusters } from '../../../../src/log/metastore/etcd/clusterNames.ts';

/** `version` is that of the only register, or 0 if there is none. */
type Data = { version: number; otherKeys: number; revision?: string };
interface Machine {
  status?: Partial<MemberStatus>;
  host?: MemberHost['state'];
  inspected?: Partial<MemberHost>;
  data?: Data | Error;
}

const ALL = ['m1', 'm2', 'm3'];
const OLD = { version: 5, otherKeys: 3 };
const BLANK = { version: 0, otherKeys: 0 };
const peerUrl = (name: string) => `http://${name}:2380`;

function serves(voters: string[], data: Data, more: Partial<MemberStatus> = {}): Machine {
  const listed = voters.map((id) => ({
    id,
    name: id,
    peerUrls: [peerUrl(id)],
    isLearner: false,
    hasStarted: true,
  }));
  const keyCount = data.version + data.otherKeys;
  return {
    data,
    status: { state: 'serves', clusterId: '1', listed, peers: voters.map(peerUrl), keyCount, ...more },
  };
}
const PACKAGE_DEFAULTS = serves(['localhost'], BLANK, { memberId: 'localhost' });
const STARTED_EMPTY = serves(ALL, BLANK);
/** etcd knows m1 only from its initial settings. */
const STARTED_WITHOUT_M1 = serves(ALL, BLANK, {
  listed: STARTED_EMPTY.status.listed.map((one) => ({ ...one, hasStarted: one.name !== 'm1' })),
});

function adminOf(machines: Machine[], snapshot?: Data) {
  const dataOf = (name: string) => (ALL.includes(name) ? machines[ALL.indexOf(name)].data : snapshot);
  const toRegisters = ({ version }: Data) => new Map(version === 0 ? [] : [['key', { version }]]);
  const hosts = machines.map(({ host: state = 'ready', data, inspected }, index) => ({
    name: ALL[index],
    state,
    ...(state === 'ready' && { hasData: data !== undefined, quotaBytes: 1 }),
    ...inspected,
  }));
  return {
    kind: 'etcd',
    observe: async () =>
      ALL.map((name, index) => ({
        name,
        clientUrl: name,
        peerUrl: peerUrl(name),
        state: 'silent',
        peers: [],
        ...machines[index].status,
      })),
    inspectHosts: async () => hosts,
    checkRestore: async () => [],
    findUnnamed: async (silent: MemberStatus[]) =>
      silent.flatMap(({ name }) => (hosts[ALL.indexOf(name)].hasData ? { origin: 'member', name } : [])),
    registers: ([{ name }]) => ({
      readAll: async () => toRegisters(dataOf(name) as Data),
      close: async () => {},
    }),
    async read({ name }) {
      const data = dataOf(name) as Data | Error;
      if (data instanceof Error) throw data;
      return {
        engine: 'etcd',
        sound: true,
        problems: [],
        otherKeys: data.otherKeys,
        revision: data.revision,
        registers: toRegisters(data),
      };
    },
  } as never;
}

async function plan(
  machines: Machine[],
  { snapshot, replace = [], record }: { snapshot?: Data; replace?: string[]; record?: object } = {},
) {
  const given = snapshot ? [{ origin: 'snapshot', name: '/nightly.db' } as const] : [];
  const members = ALL.map((name) => ({ name, clientUrl: name, peerUrl: peerUrl(name) }));
  const known = { metaStore: { kind: 'etcd', members }, record } as never;
  const remains = await observeEtcd(adminOf(machines, snapshot), { given, replace, known });
  const made = planNewEtcd(remains, { growTo: 3, token: 'new', replace });
  return (
    made && {
      ...made,
      from: remains.chosen?.name,
      states: made.hostStates?.map(({ state }) => state),
      consents: listHostRisks(made).map(({ subject }) => subject),
      text: problemsOfMaking(made, []).join(' '),
      leavesWork: leavesWork(made),
      tasks: listTasks(made),
    }
  );
}

describe('members that serve without registers', () => {
  test('are replaced if each has started with the defaults of the package', async () => {
    expect(await plan(ALL.map(() => PACKAGE_DEFAULTS))).toMatchObject({
      start: 'empty',
      states: ALL.map(() => 'own cluster'),
      consents: [],
    });
  });

  test('are kept only if they are complete, have their users, and there is no snapshot', async () => {
    const whole = ALL.map(() => STARTED_EMPTY);
    expect(await plan(whole)).toBeUndefined();
    expect(await plan(whole, { snapshot: OLD })).toMatchObject({ from: '/nightly.db', consents: [] });
    expect(await plan(ALL.map(() => serves(ALL, BLANK, { lacksLogin: true })))).toMatchObject({
      start: 'empty',
    });
    expect(await plan([{ host: 'down' }, STARTED_WITHOUT_M1, STARTED_WITHOUT_M1])).toMatchObject({
      start: 'empty',
      postponed: ['m1'],
      leavesWork: true,
    });
  });

  test('give way to a stopped survivor, with consent if another application has written to them', async () => {
    expect(await plan([{ data: OLD }, STARTED_EMPTY, STARTED_EMPTY])).toMatchObject({
      from: 'm1',
      consents: [],
    });
    const used = serves(ALL, { version: 0, otherKeys: 9 });
    expect(await plan([{ data: OLD }, used, used])).toMatchObject({ from: 'm1', consents: ['m2', 'm3'] });
  });

  test.each([
    ['are kept if a stopped member has an earlier state of them', '40', undefined],
    ['give way to a stopped member that has joined them, if its disk has a later revision', '60', 'm1'],
  ])('%s', async (_, revision, from) => {
    const deleted = serves(ALL, { version: 0, otherKeys: 4, revision: '50' });
    const { chosen, serving } = await observeEtcd(
      adminOf([{ data: { ...OLD, revision } }, deleted, deleted]),
      {
        given: [],
        replace: [],
      },
    );
    expect([chosen?.name, serving.length]).toEqual([from, from ? 0 : 2]);
  });

  test('make a saved plan obsolete once they are written to', async () => {
    const step = checkMembersStep((await plan([{ data: OLD }, STARTED_EMPTY, STARTED_EMPTY])) as never);
    const runWith = (machine: Machine) => step?.run({ admin: adminOf([{ data: OLD }, machine, machine]) });
    await runWith(STARTED_EMPTY);
    await expect(runWith(serves(ALL, OLD))).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  });
});

describe('data that was not read', () => {
  const failure = { subject: 'm2', message: 'it failed' };

  test('is asked for if the hosts cannot be inspected, and their commands must check for it', async () => {
    expect(await plan(ALL.map(() => ({ host: 'unchecked' })))).toMatchObject({
      hostStates: ALL.map(() => ({ state: 'not inspected', oldData: 'unexpected' })),
      text: expect.stringMatching(/m1, m2, m3 may still have it.*--data-dir/),
    });
  });

  test('needs consent in advance if its member runs and no copy is passed, and is replaced first', async () => {
    const unchecked = { host: 'unchecked' } as const;
    const running: Machine = {
      ...unchecked,
      status: { state: 'alone' },
      data: new PortError('unavailable', failure),
    };
    const machines = [unchecked, running, unchecked];
    expect(await plan(machines)).toMatchObject({ consents: ['m2'] });
    expect(await plan(machines, { snapshot: OLD })).toMatchObject({ consents: [], first: { name: 'm2' } });
  });

  test('needs consent if it could not be copied', async () => {
    const machines = [{ data: OLD }, { data: new PortError('unavailable', failure) }, {}];
    expect(await plan(machines)).toMatchObject({
      states: ['old data', 'not inspected', 'empty'],
      consents: ['m2'],
    });
  });

  test('needs consent if it is damaged, even if other data survives', async () => {
    const damaged = { data: new RejectedCopy('unavailable', failure) };
    expect(await plan([{ data: OLD }, damaged, {}])).toMatchObject({ start: 'survivor', consents: ['m2'] });
    expect(await plan([{ data: BLANK }, damaged, {}])).toMatchObject({ start: 'empty', consents: ['m2'] });
  });
});

describe('after a recovery that had no data of other applications', () => {
  const REBUILT = { version: 1_005, otherKeys: 0 };

  test('an old member that returns is replaced only with consent', async () => {
    const serving = serves(['m2', 'm3'], REBUILT);
    expect(await plan([{ data: OLD }, serving, serving])).toMatchObject({
      start: 'running',
      consents: ['m1'],
    });
  });

  test('its unused result is not preferred to the data that has turned up since', async () => {
    const result = { origin: 'snapshot', name: '/run/recovered.db', isRebuilt: true };
    const choose = async (m1: Machine) => {
      const admin = { ...(adminOf([m1, {}, {}], REBUILT) as object), findUnnamed: async () => [result] };
      return (await observeEtcd(admin as never, { given: [], replace: [] })).chosen?.name;
    };
    expect(await choose({ data: OLD, status: { state: 'alone' } })).toBe('m1');
    expect(await choose({})).toBeUndefined();
  });

  test('a stopped member of its cluster does not displace the old data silently', async () => {
    expect(await plan([{ data: OLD }, { data: REBUILT }, {}])).toMatchObject({ consents: ['m1'] });
    expect(await plan([{ data: OLD }, { data: REBUILT }, {}], { replace: ['m2'] })).toMatchObject({
      from: 'm1',
    });
    expect(await plan([{}, { data: REBUILT }, {}], { snapshot: OLD })).toMatchObject({ leavesWork: true });
  });

  test('a snapshot is not ignored silently, and the advice restores it', async () => {
    expect(
      await plan(
        ALL.map(() => serves(ALL, REBUILT)),
        { snapshot: OLD },
      ),
    ).toMatchObject({
      leavesWork: true,
      text: expect.stringContaining('stop all members and add `--replace m1,m2,m3`'),
    });
    const request = { snapshot: OLD, replace: ALL };
    expect(
      await plan(
        ALL.map(() => ({ data: REBUILT })),
        request,
      ),
    ).toMatchObject({ from: '/nightly.db' });
    expect(
      await plan(
        ALL.map(() => serves(ALL, { ...OLD, version: 2_005 })),
        request,
      ),
    ).toBeUndefined();
  });
});

describe('endpoints with the same cluster id and member id', () => {
  const identities = new Map(['a', 'b'].map((endpoint) => [endpoint, { clusterId: '1', memberId: '7' }]));
  const listOf = async (url: string) => ({ members: [{ ID: '7', clientURLs: [url] }] });

  test('are separate clusters if their member lists differ', async () => {
    expect([...(await nameClusters(identities, listOf)).values()]).toEqual(['1/1', '1/2']);
  });

  test('are two addresses of one member otherwise', async () => {
    expect((await nameClusters(identities, () => listOf('a'))).size).toBe(0);
  });
});

test('a plan is refused if a member that answers has no data in the directory that would be replaced', async () => {
  const survivor: Machine = { status: { state: 'alone' }, data: OLD, inspected: { hasData: false } };
  await expect(plan([survivor, {}, {}])).rejects.toMatchObject({
    code: 'E_NODE_CONTROL',
    message: expect.stringContaining('m1 keeps its data elsewhere'),
  });
});

describe('the voters at the last backup', () => {
  const recordOf = (names: string[], configured = ALL, identity = '1') => ({
    kind: 'etcd',
    identity,
    voters: names.map((name) => ({
      name: `member.${name}`,
      address: peerUrl(name),
      clientUrl: name,
      wasConfigured: configured.includes(name),
    })),
  });
  const forced = serves(['m1'], OLD, { memberId: 'm1' });

  test('need a consent if neither the configuration nor the serving cluster lists them', async () => {
    const record = recordOf(['m1', 'm2', 'm4']);
    expect(await plan([forced, {}, {}], { record })).toMatchObject({
      start: 'running',
      consents: ['member.m4'],
      tasks: [expect.stringContaining('Stop and disable m4')],
    });
    const withM4 = serves(['m1', 'm4'], OLD, { memberId: 'm1' });
    expect(await plan([withM4, {}, {}], { record })).toMatchObject({ consents: [] });
  });

  test('need a consent if a forced restart has dropped them, and their data cannot be opened', async () => {
    const damaged = {
      data: new RejectedCopy('unavailable', { subject: 'etcd', message: 'failed to start' }),
    };
    const made = await plan([forced, damaged, {}], { record: recordOf(ALL) });
    expect(made.consents).toEqual(['m2']);
    expect(adviseKeepingData(made, [], new NextCommand('force-new-cluster', []))).toContain(
      'make the data of m2 readable',
    );
    expect(await plan([forced, damaged, {}], { record: recordOf(['m1']) })).toMatchObject({ consents: [] });
  });

  test('count towards an old majority, even if the operator has removed them from the configuration', async () => {
    const all = [...ALL, 'm4', 'm5'];
    const ended: Machine = { data: OLD, status: { ended: true } };
    expect((await plan([ended, ended, {}], { record: recordOf(all, all) })).text).toContain(
      'm3, m4, m5 are unreachable from this machine, and form a majority',
    );
  });

  test('show that a member with unread settings has left the others, so its next start may undo the recovery', async () => {
    const machines = [{ ...forced, inspected: { quotaBytes: undefined } }, {}, {}];
    expect(await plan(machines, { record: recordOf(ALL) })).toMatchObject({ leavesWork: true });
    // A recovery with `--grow-to 1` has another cluster id.
    expect(await plan(machines, { record: recordOf(ALL, ALL, '2') })).toMatchObject({ leavesWork: false });
  });
});

describe('the tasks after a recovery', () => {
  const forced = serves(['m1'], OLD, { memberId: 'm1' });

  test('are none if every host was inspected and has no fault', async () => {
    expect(await plan([forced, {}, {}])).toMatchObject({ tasks: [], leavesWork: false });
    expect(await plan([{ data: OLD }, {}, {}])).toMatchObject({ tasks: [], leavesWork: false });
  });

  test.each([
    [{ state: 'blocked', obstacle: 'its settings include `force-new-cluster`' }, /m1.*include `force/, true],
    [{ isEnabled: false, service: 'the unit etcd' }, /Enable the unit etcd of m1/, true],
    [{ state: 'unchecked', quotaBytes: undefined }, /m1.*`force-new-cluster`/, false],
    [{ quotaBytes: undefined }, /m1.*`force-new-cluster`/, false],
    [{ restartPolicy: 'no' }, /m1.*restart policy/, false],
  ] as const)('name a member that is kept on a host with %j', async (inspected, task, leavesWork) => {
    expect(await plan([{ ...forced, inspected: inspected as never }, {}, {}])).toMatchObject({
      start: 'running',
      tasks: [expect.stringMatching(task)],
      leavesWork,
    });
  });

  test('name the hosts that could form a second cluster', async () => {
    const { tasks } = await plan([{ data: OLD }, { host: 'down' }, { host: 'down' }]);
    expect(tasks).toEqual([expect.stringMatching(/Keep m2 and m3 stopped.*initial-cluster/)]);
  });
});
