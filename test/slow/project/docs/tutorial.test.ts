import { stripVTControlCharacters } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { readShellBlocks } from '../../../support/manual.ts';
import { describeWith } from '../../../support/programs.ts';
import { ShellSession } from '../../../support/shellSession.ts';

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
      'Log 1: the backup of the chain is up to date',
      'sandbox: CRITICAL',
      'METASTORE_LOST',
      'LOG_NOT_WRITABLE',
      'PROVEN, 4 segments become version 1004 \\(raised above all cached chains\\)',
      '^after the recovery$',
      'SERVER_STALE',
      'INFO s1 does not know that segment 3 of log 1 has ended',
      'Next: `vlog-dr repair',
      'sandbox: OK',
      'would cost 0 entries: a restore returns to',
      'Begin\\?',
      'Your logs +Nothing is lost\\. This is proven\\.',
      'sandbox is back since',
      '## Timeline',
    ];
    const shown = await follow(blocks.slice(0, firstOnEtcd));
    expect(shown).not.toMatch(/already backed up|no common moment|NOT CLOSED/);
    expect(shown).toMatch(new RegExp(described.join('.*'), 'ms'));
  });
});

describeWith(['tmux', 'etcd', 'etcdctl'], 'the tutorial on etcd', () => {
  test('replaces a MetaStore that has lost its majority', async () => {
    const commands = blocks.slice(firstOnEtcd);
    expect(commands.join('')).toContain('vlog-dr force-new-cluster --apply');
    expect(await follow(commands)).toContain('PROVEN');
  });
});
