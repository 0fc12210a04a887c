import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile, rm } from 'node:fs/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { isRestate } from '../../../../src/lab/drill/scenario.ts';
import { SCENARIOS } from '../../../../src/lab/drill/scenarios.ts';
import { PROVEN } from '../../../../src/lab/drill/truth.ts';
import { ownTmpdir, runCli } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';
import { needs } from '../../../support/programs.ts';

const BIN = new URL('../../../../bin/vlog-dr.js', import.meta.url).pathname;

interface Drill {
  readonly ok: boolean;
  readonly problems: readonly string[];
  readonly lostEntries: number;
  readonly lost: readonly { readonly from: string }[];
  readonly statedLoss: readonly unknown[];
}

describe('recovers unattended through its playbook:', () => {
  // The Restate scenarios run in test/extended/engines/restate.
  for (const { name, expect: truth = PROVEN, cluster } of SCENARIOS.filter((one) => !isRestate(one))) {
    it.skipIf(cluster.metaStores[0] === 'etcd' && !needs('etcd'))(name, async () => {
      const ran = await runCli(['drill', 'run', name, '--seed', '7', '--json']);
      const drill = validated<Drill>('drill-run', ran.stdout);
      expect(drill.problems, ran.stderr).toEqual([]);
      expect([drill.ok, ran.code]).toEqual([true, 0]);
      if (truth.loss === 'as stated') {
        // Check that the disaster really lost acknowledged entries, and that the recovery reported the loss.
        // The continuous archive may have saved the very last entry.
        if (name !== 'lost-cluster') expect(drill.lostEntries).toBeGreaterThan(0);
        expect(drill.statedLoss).not.toEqual([]);
      }
      if (name === 'lost-cluster-stale-archive') {
        expect(drill.lostEntries).toBeGreaterThan(200);
        expect(drill.statedLoss).toEqual([{ from: drill.lost[0].from }]);
      }
    });
  }
});

describe('a drill', () => {
  it('leaves no files or processes behind when it is interrupted', async () => {
    const dir = await ownTmpdir();
    onTestFinished(() => rm(dir, { recursive: true, force: true }));
    const drillsOnDisk = async () =>
      (await readdir(dir)).filter((entry) => entry.startsWith('vlog-dr-drill-'));
    const child = spawn(process.execPath, [BIN, 'drill', 'run', 'lost-metastore'], {
      env: { ...process.env, TMPDIR: dir },
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const ended = once(child, 'exit');
    // Keep reading to the end, because closing the pipe could stop the drill in a different way.
    let said = '';
    await new Promise<void>((resolve) => {
      child.stderr.on('data', (chunk) => {
        said += chunk;
        if (said.includes('the disaster')) resolve();
      });
    });
    expect(await drillsOnDisk()).toHaveLength(1);
    child.kill('SIGINT');
    const [code] = (await ended) as [number | null];
    expect(code, said).toBe(130);
    expect(await drillsOnDisk()).toEqual([]);
    expect(await processesOf(dir)).toEqual([]);
  });

  it('fails and names the program when a required program is missing', async () => {
    const ran = await runCli(['drill', 'run', 'lost-majority'], { env: { PATH: '/nonexistent' } });
    expect(ran.code).not.toBe(0);
    expect(ran.stderr).toContain('E_PROGRAM_MISSING');
    expect(ran.stderr).toContain('etcd');
    const list = await runCli(['drill', 'list', '--json'], { env: { PATH: '/nonexistent' } });
    const { scenarios } = JSON.parse(list.stdout) as {
      scenarios: readonly { name: string; missing: string | null }[];
    };
    expect(scenarios.find((one) => one.name === 'lost-majority')?.missing).toBe('etcd');
  });
});

/** Lists the processes on this machine whose command line contains the directory. */
async function processesOf(dir: string): Promise<string[]> {
  const pids = (await readdir('/proc')).filter((entry) => /^\d+$/.test(entry));
  const lines = await Promise.all(
    pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
  );
  return lines.filter((line) => line.includes(dir));
}
