import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { replyHttp } from '../../../support/answers/proxies.ts';
import { FORCE, listCopies, pasteBlock, run, runAndPaste } from '../../../support/hosts/disaster.ts';
import { type Host, until } from '../../../support/hosts/host.ts';
import { Lab } from '../../../support/hosts/lab.ts';
import { NativeCluster } from '../../../support/hosts/nativeCluster.ts';
import { describeWith } from '../../../support/programs.ts';
import { takeTurns } from '../../../support/rotation.ts';

const SITE = {
  user: 'svc',
  unit: 'etcd',
  settings: 'environment file',
  dataDir: '/srv/meta/data',
  logDir: '/srv/fast/log',
  hasDisks: true,
  hasTls: false,
} as const;
const SETTINGS = '/etc/default/etcd';

describeWith(['hosts', 'etcd'], 'etcd on hosts that are not as they should be', () => {
  let lab: Lab;
  let cluster: NativeCluster;
  let m1: Host;
  let m2: Host;
  let m3: Host;
  const other = randomBytes(40_000).toString('hex');

  beforeAll(async () => {
    lab = await Lab.create();
    cluster = await NativeCluster.start(lab, 'etcd', 1, SITE);
    [m1, m2, m3] = cluster.members.hosts;
    await cluster.members.put(m1, '/other', other);
  });
  afterAll(() => lab?.destroy());

  async function doctor(): Promise<string> {
    const { checks } = JSON.parse((await run(cluster, ['doctor', '--json'])).stdout);
    const { state, detail } = checks.find(({ check }) => check.startsWith('Stopping'));
    return `${state}: ${detail}`;
  }

  /** Appends a line to a file of the host, and returns a function that undoes that. */
  async function append(host: Host, path: string, line: string): Promise<() => Promise<void>> {
    const before = await readFile(host.path(path), 'utf8').catch(() => '');
    await writeFile(host.path(path), `${before}${line}\n`);
    return () => writeFile(host.path(path), before);
  }

  async function loseTwoDisks(): Promise<void> {
    for (const host of [m2, m3])
      await host.run(`systemctl stop etcd; rm -r ${SITE.dataDir}/member ${SITE.logDir}/*`);
    await until('the loss of the majority', async () => !(await cluster.members.serves(m1)));
  }

  async function expectWhole(): Promise<void> {
    for (const host of [m1, m2, m3]) expect(await cluster.members.get(host, '/other')).toBe(other);
    await cluster.must('reconfigure', '1', '--apply', '--yes');
  }

  test('doctor finds what would stop a recovery, and prints no secret of a host', async () => {
    await append(m1, SETTINGS, 'BACKUP_PASSWORD=hunter2hunter2');
    expect(await doctor()).toMatch(/^ok/);
    const undo = [
      await append(m1, SETTINGS, 'ETCD_FORCE_NEW_CLUSTER=true'),
      await append(m2, SETTINGS, 'ETCD_DATA_DIR=/elsewhere'),
      await append(m3, '/etc/sudoers', 'ops ALL=(ALL) !ALL'),
    ];
    const first = await doctor();
    expect(first).toMatch(/^failed.*m1 .*force-new-cluster.*m2 .*other directories.*m3 .*sudo/);
    expect(first).not.toContain('hunter2');
    for (const one of undo.splice(0)) await one();
    undo.push(
      await append(m1, SETTINGS, `ETCD_INITIAL_ADVERTISE_PEER_URLS=http://${m2.address}:2380`),
      await append(m2, '/etc/fstab', '/dev/vdb /srv ext4 nofail 0 0'),
      await append(m3, '/etc/fstab', `/dev/vdb ${SITE.dataDir}/member/wal ext4 nofail 0 0`),
    );
    expect(await doctor()).toMatch(/^failed.*m1 .*peer URL.*m2 .*not mounted.*m3 .*mount point/);
    for (const one of undo) await one();
    await m2.run('systemctl disable etcd');
    expect(await doctor()).toMatch(/^warning: the unit etcd of m2 is disabled/);
  });

  test('members that run behind failing sidecars are not replaced', async () => {
    const config = parse(await readFile(cluster.configFile, 'utf8'));
    for (const member of config.metaStore.members) {
      const sidecar = await replyHttp(503, 'no healthy upstream')(member.clientUrl);
      onTestFinished(() => sidecar.close());
      member.host ??= new URL(member.clientUrl).hostname;
      member.clientUrl = sidecar.address;
    }
    config.metaStore.endpoints = config.metaStore.members.map(({ clientUrl }) => clientUrl);
    const configFile = `${cluster.configFile}.sidecars`;
    await writeFile(configFile, stringify(config));
    expect(JSON.parse((await run({ lab, configFile }, FORCE)).stdout).error).toMatchObject({
      code: 'E_SERVER_ALIVE',
      message: expect.stringMatching(/running with data.*503/),
    });
    await expectWhole();
  });

  test('a survivor that cannot be reached or read is not taken for a lost one', async () => {
    await loseTwoDisks();
    await m1.run('systemctl stop etcd');
    const undo = await append(m1, '/etc/sudoers', 'ops ALL=(ALL) !ALL');
    const { code, stdout } = await run(cluster, FORCE);
    expect([code, JSON.parse(stdout).error.code]).toEqual([5, 'E_NODE_CONTROL']);
    await undo();
    await m1.run(`cd ${SITE.dataDir}/member/snap; mv db db.intact; head -c 65536 /dev/urandom >db`);
    expect(JSON.parse((await run(cluster, FORCE)).stdout).error).toMatchObject({
      code: 'E_CONSENT_MISSING',
      message: expect.stringMatching(/m1 survived, but is not used.*--set-aside m1/),
    });
    await m1.run(`cd ${SITE.dataDir}/member/snap; mv db.intact db`);
  });

  test('a plan names each change, and is refused if a host has changed since', async () => {
    const file = join(lab.dir, 'plan.json');
    const { stdout } = await run(cluster, [
      'force-new-cluster',
      '--old-metastore-destroyed',
      '--plan-out',
      file,
    ]);
    const text = stdout.replace(/\s+/g, ' ');
    const directories = `${SITE.dataDir} and ${SITE.logDir}`;
    expect(text).toContain(`(m1): stop the unit etcd, rename the old data in ${directories} to *.old`);
    expect(text).toContain(
      `(m2): stop the unit etcd, install the new data in ${directories} for the user svc, and enable`,
    );
    expect(await readFile(file, 'utf8')).not.toContain('hunter2');
    const undo = await append(m3, SETTINGS, 'ETCD_DATA_DIR=/elsewhere');
    const refused = await run(cluster, ['apply', file, '--yes', '--json']);
    expect(JSON.parse(refused.stdout).error.code).toBe('E_PLAN_OUT_OF_DATE');
    expect(existsSync(m1.path(`${SITE.dataDir}/member`))).toBe(true);
    await undo();
  });

  test('the cluster is recovered once the obstacles are gone', async () => {
    await cluster.must(...FORCE);
    await expectWhole();
  });

  // Each of the following tests starts with a whole cluster, and leaves one.
  const hasTurn = takeTurns('recoveries on unusual hosts', 6);

  test.runIf(hasTurn())(
    'the others serve without a host that is down, and a later run shows why its member fails',
    async () => {
      await loseTwoDisks();
      await m3.crash();
      const first = await run(cluster, FORCE);
      expect([first.code, JSON.parse(first.stdout).postponed]).toEqual([3, ['m3']]);
      expect(first.stdout).toMatch(/m3 .*Connection refused/);
      expect(await cluster.members.get(m2, '/other')).toBe(other);

      await m3.boot();
      await m3.run('systemctl stop etcd');
      const undo = await append(m3, SETTINGS, 'ETCD_ELECTION_TIMEOUT=1');
      expect((await run(cluster, FORCE)).code).toBe(5);
      const { runs } = JSON.parse(await cluster.must('runs', 'list', '--json'));
      const { runId } = runs.toSorted((a, b) => a.runId.localeCompare(b.runId)).at(-1);
      // On a busy host, journald reads the output of a failed start only after the unit has ended.
      await m3.run('systemctl reset-failed; systemctl kill --signal=STOP systemd-journald');
      const resuming = run(cluster, ['runs', 'resume', runId, '--json']);
      await until('the failed start', async () => (await m3.shell('systemctl is-failed etcd')).code === 0);
      await m3.run('systemctl kill --signal=CONT systemd-journald');
      const second = await resuming;
      expect(JSON.parse(second.stdout).error.message).toMatch(/m3 to start.*exited.*election-timeout/);
      await undo();
      await cluster.must('runs', 'resume', runId);
      await expectWhole();
    },
  );

  test.runIf(hasTurn())('the newest data is not left on a host that cannot be inspected', async () => {
    await m1.run('systemctl stop etcd');
    await until('a write without m1', () => cluster.members.put(m2, '/late', 'yes').then(() => true));
    await m2.run('systemctl stop etcd');
    await m3.run(`systemctl stop etcd; rm -r ${SITE.dataDir}/member ${SITE.logDir}/*`);
    const undo = await append(m2, '/etc/sudoers', 'ops ALL=(ALL) !ALL');
    expect(JSON.parse((await run(cluster, FORCE)).stdout).error).toMatchObject({
      code: 'E_CONSENT_MISSING',
      message: expect.stringMatching(/m2 may hold data.*--set-aside m2/),
    });
    await undo();
    await cluster.must(...FORCE);
    expect(await cluster.members.get(m1, '/late')).toBe('yes');
    await expectWhole();
  });

  test.runIf(hasTurn())(
    'a repeated command adds the founder that an earlier run could not start',
    async () => {
      await loseTwoDisks();
      const undo = await append(m2, SETTINGS, 'ETCD_ELECTION_TIMEOUT=1');
      expect((await run(cluster, FORCE)).code).toBe(5);
      await undo();
      await until('a majority', () => cluster.members.serves(m1));
      expect(JSON.parse(await cluster.must(...FORCE))).toMatchObject({
        start: 'running',
        additions: [{ name: 'm2' }],
      });
      await expectWhole();
    },
  );

  test.runIf(hasTurn())(
    'replacements that formed an empty cluster are not preferred to the stopped survivor',
    async () => {
      await loseTwoDisks();
      await m1.run('systemctl stop etcd');
      await Promise.all([m2, m3].map((host) => host.run('systemctl start etcd')));
      const { next } = JSON.parse((await run(cluster, ['assess', '--json'])).stdout);
      expect(next).toMatchObject({ because: 'METASTORE_STARTED_EMPTY', playbook: 'metastore-majority-lost' });
      const rebuild = await run(cluster, ['rebuild-metastore', '--from-loglets']);
      expect([rebuild.code, rebuild.stderr]).toEqual([3, expect.stringContaining('force-new-cluster')]);
      expect(JSON.parse(await cluster.must(...FORCE))).toMatchObject({
        start: 'survivor',
        hostStates: [{ state: 'old data' }, { state: 'own cluster' }, { state: 'own cluster' }],
      });
      await expectWhole();
    },
  );

  test.runIf(hasTurn())('hooks recover the members with the directories in the configuration', async () => {
    const script = join(lab.dir, 'member');
    const ssh = `exec ssh -F ${lab.sshConfig} "$VLOG_DR_NODE_HOST"`;
    const cases = [
      `status) ${ssh} 'sudo systemctl is-active -q etcd && echo running || echo stopped' ;;`,
      `shell) ${ssh} sudo bash ;;`,
      `*) ${ssh} sudo systemctl "$1" etcd ;;`,
    ];
    await writeFile(script, `#!/bin/sh\ncase $1 in\n${cases.join('\n')}\nesac\n`, { mode: 0o755 });
    const hooks = ['status', 'stop', 'start', 'shell'].map((hook) => [hook, [script, hook]]);
    await cluster.configure({ kind: 'hooks', ...Object.fromEntries(hooks) });
    await loseTwoDisks();
    await m1.run('systemctl stop etcd');
    expect(JSON.parse(await cluster.must(...FORCE))).toMatchObject({ hands: 'tool', start: 'survivor' });
    await expectWhole();

    // Hooks show no settings, so only the started member reveals this one.
    await loseTwoDisks();
    await m1.run('systemctl stop etcd');
    const undo = await append(m1, SETTINGS, 'ETCD_FORCE_NEW_CLUSTER=true');
    const { error } = JSON.parse((await run(cluster, FORCE)).stdout);
    expect(error.message).toMatch(/m1 has dropped the other members.*`force-new-cluster`/);
    await undo();
    await m1.run('systemctl restart etcd');
    await until('m1 to serve', () => cluster.members.serves(m1));
    await cluster.must(...FORCE);
    await expectWhole();
  });

  test.runIf(hasTurn())(
    'pasted commands change nothing on the wrong host, with the wrong file, or a second time',
    async () => {
      await cluster.configure('printed');
      await loseTwoDisks();
      const inode = (host: Host) => host.run(`stat -c %i ${SITE.dataDir}/member`);
      const refused = await run(cluster, FORCE);
      expect([refused.code, refused.stdout + refused.stderr]).toEqual([
        4,
        expect.stringContaining('--set-aside m1'),
      ]);
      const force = [...FORCE, '--set-aside', 'm1'];
      const { code, stderr } = await runAndPaste(cluster, [m1, m2, m3], force, async (host, block) => {
        if (host === m1) {
          const old = await inode(m1);
          const [script] = listCopies(block);
          await m1.write(`/root/${basename(script)}`, await readFile(script));
          expect((await m1.shell(block, 'bash')).output).toContain('Copy recovered.db into');
          await m1.write('/root/recovered.db', 'from an earlier recovery');
          expect((await m1.shell(block, 'bash')).output).toContain('this is not the recovered.db of run');
          expect([await inode(m1), await m1.run('systemctl is-active etcd')]).toEqual([old, 'active']);
          await rm(m1.path('/root/recovered.db'));
        }
        await pasteBlock(host, block);
        if (host !== m3) return;
        const [own, others] = [await inode(m3), await inode(m1)];
        await pasteBlock(m3, block);
        await expect(pasteBlock(m1, block)).rejects.toThrow('this host has the new data of m1');
        expect([await inode(m3), await inode(m1)]).toEqual([own, others]);
        expect(await m1.run('systemctl is-active etcd')).toBe('active');
      });
      expect(code, stderr).toBe(0);
      await expectWhole();
    },
  );
});
