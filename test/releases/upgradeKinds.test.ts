import { spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { Build } from '../support/compat/build.ts';
import { CurrentOperator, temporaryDir } from '../support/compat/fixtures.ts';
import { needs } from '../support/programs.ts';

/** These releases know only native loglets. */
const RELEASES = ['dda11f9d', '3c403f12'];

const LAYOUTS = [
  { kind: 'striped --stripes 2', continues: true },
  { kind: 'striped --stripes 2 --separate-nodesets', continues: false },
  ...(needs('zookeeper') ? [{ kind: 'zookeeper', continues: true }] : []),
];

describe.each(RELEASES)('a client of %s', (release) => {
  let build: Build;
  beforeAll(async () => {
    build = await Build.ofCommit(release);
  });

  test.each(LAYOUTS)('never leaves a log sealed that was once $kind', async ({ kind, continues }) => {
    const dir = await temporaryDir();
    const current = new CurrentOperator(dir);
    const servers = '--servers 4 --nodeset-size 2 --min-nodeset-size 2';
    const ensemble = kind === 'zookeeper' ? ' --zookeeper' : '';
    await current.run(`sandbox up ${servers} --repo file://DIR/repository --repo-mode required${ensemble}`);
    for (const next of [kind, 'native']) {
      await current.run(`reconfigure 1 --kind ${next} --apply --yes`);
      await current.run('sandbox load --entries 10');
    }
    // These releases reject the configuration of an ensemble.
    const { zookeeper: _, ...config } = parse(await readFile(join(dir, 'vlog-dr.yaml'), 'utf8'));
    await writeFile(join(dir, 'old.yaml'), stringify(config));

    /** Restarts the sequencer, and reports whether the old client's append succeeds. */
    const failOver = async (): Promise<boolean> => {
      const [{ sequencer }] = (await current.json('assess', 0, 3)).logs;
      await current.run(`sandbox kill ${sequencer}`);
      await current.run(`sandbox start ${sequencer}`);
      const append = [
        join(build.root, 'bin/vlog-dr.js'),
        'log',
        'append',
        '1',
        '--config',
        join(dir, 'old.yaml'),
      ];
      const { status } = spawnSync(process.execPath, append, { input: 'entry\n' });
      const { members } = await current.json('seal 1', 0, 3);
      expect(members.map(({ state }: { state: string }) => state)).toEqual(['open', 'open']);
      return status === 0;
    };
    await current.run('log trim 1 --to 15 --apply --yes');
    expect(await failOver()).toBe(continues);
    if (continues) return;
    for (let count = 0; count < 8; count += 1) await current.run('reconfigure 1 --apply --yes');
    await current.run('log trim 1 --to 16 --apply --yes');
    expect(await failOver()).toBe(true);
  });
});
