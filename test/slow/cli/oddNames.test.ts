import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { Rng } from '../../simulation/sim/rng.ts';
import { CliSandbox } from '../../support/cli.ts';
import { runMain } from '../../support/inProcess.ts';
import { CONTROL, drawOddName, paste } from '../../support/oddNames.ts';

test('odd names of folders, playbooks and zones stay text in every command, page and report', async () => {
  const sandbox = await CliSandbox.up('--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { logs } = JSON.parse((await sandbox.run(['assess', '--json'])).stdout);
  const log = logs[0].logId;
  await sandbox.must(0, 'sandbox', 'kill', 's1');
  const shell = sandbox.file('shell');
  await mkdir(shell);

  for (let seed = 1; seed <= 4; seed += 1) {
    const rng = new Rng(seed, 'names');
    const folder = sandbox.file(`${seed}${drawOddName(rng)}\`touch ran\``);
    const [config, playbooks] = [`${folder}.yaml`, join(folder, 'playbooks')];
    const playbook = join(playbooks, `${drawOddName(rng)}.yaml`);
    const settings = parse(await sandbox.text('vlog-dr.yaml'));
    for (const server of settings.logServers) server.location = `eu/${drawOddName(rng).replace(/\s/g, '')}`;
    await mkdir(playbooks, { recursive: true });
    await writeFile(playbook, 'steps: [');
    await writeFile(config, stringify({ ...settings, stateDir: join(folder, 'state') }));
    const run = async (...args: string[]): Promise<string> => {
      const { stdout, stderr } = await runMain([...args, '--config', config], {
        isTerminal: true,
        env: { NO_COLOR: '1' },
      });
      return stdout + stderr;
    };

    const printed = [
      await run('assess', '--html', join(folder, 'page.html')),
      await run('doctor'),
      await run('place'),
      await run('reconfigure', log, '--plan-out', join(folder, 'plan.json')),
      await run('apply', join(folder, 'missing.json')),
      await run('retire', 's1'),
      await run('guide', '--playbooks', playbooks),
      await run('playbook', 'run', 'logservers-lost', '--no-input'),
    ];
    printed.push(await run('playbook', 'report', /playbook resume (\w+)/.exec(printed.at(-1))[1]));
    const page = await readFile(join(folder, 'page.html'), 'utf8');
    expect([...printed, page].filter((text) => CONTROL.test(text))).toEqual([]);
    expect(page).not.toContain('<script>');

    const pasted = paste(
      printed.flatMap((text) => text.match(/(?<=`)vlog-dr [^`]*/g) ?? []),
      shell,
    );
    expect(pasted).toContainEqual(['apply', join(folder, 'plan.json'), '--config', config]);
    expect(pasted).toContainEqual(['playbook', 'lint', playbook, '--config', config]);
    for (const args of pasted.filter((one) => one.includes('--config')))
      expect(args[args.indexOf('--config') + 1]).toBe(config);
    expect(await readdir(shell)).toEqual([]);
  }
});
