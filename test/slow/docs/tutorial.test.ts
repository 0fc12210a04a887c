import { stripVTControlCharacters } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { readShellBlocks } from '../../support/manual.ts';
import { describeWith } from '../../support/programs.ts';
import { ShellSession } from '../../support/shellSession.ts';

const blocks = await readShellBlocks('tutorial.md');
const firstOnEtcd = blocks.findIndex((block) => block.includes('--metastore etcd'));

/** Types the commands into a terminal, and returns what it has shown. */
async function follow(commands: readonly string[]): Promise<string> {
  const session = await ShellSession.open();
  onTestFinished(() => session.close());
  return stripVTControlCharacters(await session.run(commands.join('')));
}

describeWith('tmux', 'the tutorial', () => {
  test('backs up its sandbox, and recovers it by hand and with the guide', async () => {
    const described = [
      'sandbox: OK',
      'backing up the entries',
      'sandbox: CRITICAL',
      'METASTORE_LOST',
      'LOG_NOT_WRITABLE',
      'PROVEN',
      '^after the recovery$',
      'SERVER_STALE',
      'sandbox: OK',
      'Begin\\?',
      'PROVEN',
    ];
    expect(await follow(blocks.slice(0, firstOnEtcd))).toMatch(new RegExp(described.join('.*'), 'ms'));
  });
});

describeWith(['tmux', 'etcd', 'etcdctl'], 'the tutorial on etcd', () => {
  test('replaces a MetaStore that has lost its majority', async () => {
    const commands = blocks.slice(firstOnEtcd);
    expect(commands.join('')).toContain('vlog-dr force-new-cluster --apply');
    expect(await follow(commands)).toContain('PROVEN');
  });
});
