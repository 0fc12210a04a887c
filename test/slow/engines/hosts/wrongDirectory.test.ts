import { cp, rename, writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { CliSandbox } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';

/** A sandbox whose members are inspected through hooks. The hooks can neither stop nor start them. */
async function start(kind: string) {
  const sandbox = await CliSandbox.up('--servers', '3', '--metastore', kind, '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const config = parse(await sandbox.text('vlog-dr.yaml'));
  const { localRunDir: _, ...metaStore } = config.metaStore;
  const members = metaStore.members.map((member) => ({
    ...member,
    dataDir: sandbox.file(member.dataDir),
    ...(member.configFile && { configFile: sandbox.file(member.configFile) }),
  }));
  const status = ['sh', '-c', '[ -e "stopped-$VLOG_DR_NODE" ] && echo stopped || echo running'];
  const processControl = { kind: 'hooks', status, stop: ['false'], start: ['false'], shell: ['sh'] };
  const file = sandbox.file('hooks.yaml');
  /** Runs a command with other settings for the first member. */
  async function run(settings: object, ...args: string[]): Promise<string> {
    const changed = [{ ...members[0], ...settings }, ...members.slice(1)];
    await writeFile(
      file,
      stringify({ ...config, metaStore: { ...metaStore, members: changed, processControl } }),
    );
    const { stdout, stderr } = await sandbox.run([...args, '--config', file]);
    return `${stdout}${stderr}`.replace(/\s+/g, ' ');
  }
  async function kill(...indexes: number[]): Promise<void> {
    const names = indexes.map((index) => members[index].name);
    await sandbox.must(0, 'sandbox', 'kill', ...names);
    for (const name of names) await writeFile(sandbox.file(`stopped-${name}`), '');
  }
  const [first] = members;
  const old = sandbox.file('old');
  await cp(first.dataDir, old, { recursive: true });
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  await sandbox.must(0, 'backup');
  return { sandbox, first, members, old, run, kill };
}

describeWith(['etcd', 'etcdctl', 'zookeeper'], 'a directory that its member does not use', () => {
  test.runIf(process.platform === 'linux').each(['etcd', 'zookeeper'])(
    'is reported while %s runs, and is never the source of a recovery',
    async (kind) => {
      const { sandbox, first, members, old, run, kill } = await start(kind);
      await writeFile(
        sandbox.file('old.cfg'),
        `dataDir=${old}\nserver.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n`,
      );
      const stale = { dataDir: old, ...(kind === 'zookeeper' && { configFile: sandbox.file('old.cfg') }) };
      const unused = `it is running, but does not use ${old}`;
      expect(await run({}, 'doctor')).toContain('controls all members');
      expect(await run(stale, 'doctor')).toContain(unused);
      expect(await run(stale, 'drill', 'shadow', '--rehearse-metastore')).toContain(unused);

      await kill(1, 2);
      for (const { dataDir } of members.slice(1)) await rename(dataDir, `${dataDir}.lost`);
      expect(await run(stale, 'force-new-cluster')).toMatch(/E_NODE_CONTROL.*`dataDir`/);

      await kill(0);
      const refused = await run(stale, 'force-new-cluster');
      expect(refused).toContain(`has probably stopped using ${old}`);
      expect(refused).not.toContain('PROVEN');
      expect(await run({}, 'force-new-cluster')).toContain(`${first.name} (chosen)`);
      const advised = ['--replace', first.name, '--data-dir', old];
      expect(await run(stale, 'force-new-cluster', ...advised)).toContain(`${old} (chosen)`);

      if (kind !== 'etcd') return;
      const walDir = sandbox.file('wal');
      await rename(`${first.dataDir}/member/wal`, walDir);
      expect(await run({}, 'force-new-cluster')).toMatch(/E_NODE_CONTROL.*set its `walDir`/);
      expect(await run({ walDir }, 'force-new-cluster')).toContain(`${first.name} (chosen)`);
    },
    240_000,
  );
});
