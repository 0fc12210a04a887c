import { afterEach, expect, it, vi } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';
import { describeWith } from '../../support/programs.ts';
import { takeTurns } from '../../support/rotation.ts';
import { TmuxTerminal } from '../../support/tmux.ts';

const BIN = new URL('../../../bin/vlog-dr.js', import.meta.url).pathname;

let sandbox: CliSandbox;
let terminal: TmuxTerminal;
afterEach(async () => {
  await terminal.close();
  await sandbox.down();
});

/** Runs a vlog-dr command line in an 80×24 terminal. */
async function open(line: string, env: Readonly<Record<string, string>> = {}): Promise<void> {
  terminal = await TmuxTerminal.start(`node ${BIN} ${line} --config ${sandbox.file('vlog-dr.yaml')}`, env);
}

async function load(): Promise<void> {
  await sandbox.must(0, 'sandbox', 'load', '--entries', '60', '--reconfigure-every', '20');
}

const lastNodeset = async () => {
  const { logs } = JSON.parse((await sandbox.run(['assess', '--json'])).stdout) as {
    logs: { segments: { nodeset: string[] }[] }[];
  };
  return logs[0]?.segments.at(-1)?.nodeset ?? [];
};

// This timeout only guards against a hang. The tests should take much less time.
vi.setConfig({ testTimeout: 900_000 });

const hasTurn = takeTurns('a session at a terminal', 5);

describeWith('tmux', 'an operator at a terminal of 80 columns and 24 lines', () => {
  it('recovers a lost MetaStore with `guide` alone, after reading the help, mistyping a name, pressing Ctrl-C and resuming', async () => {
    sandbox = await CliSandbox.up();
    await load();
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    await open('guide');
    const proposal = await terminal.asks(/Begin\?/);
    expect(proposal).toContain('The MetaStore is gone. Log 1 takes appends');
    expect(proposal).toMatch(/Do not restart\s+clients/);
    expect(proposal).toMatch(/playbook\s+metastore-lost/);

    await terminal.press('?');
    expect(await terminal.asks(/Begin\?/)).toMatch(/without\s+a\s+backup/);
    await terminal.press('Enter');
    expect(await terminal.asks(/to apply:/)).toMatch(
      /Your logs +Nothing is lost\. This is proven\.\s+\(\? shows the whole plan.*\s+\? Type the/,
    );
    await terminal.type('sandbx');
    expect(await terminal.asks(/to apply:/)).toMatch(/That is not "sandbox"\. Nothing was changed\./);
    await terminal.type('?');
    expect(await terminal.asks(/to apply:/)).toMatch(/Undo: If the old MetaStore turns out/);
    await terminal.press('C-c');
    const stopped = await terminal.shows(/^exit 130$/m);
    expect(stopped).toMatch(/playbook resume \w{26}/);
    await terminal.close();

    await open('guide');
    await terminal.asks(/was not finished\.\s+Resume/);
    await terminal.press('Enter');
    await terminal.asks(/to apply:/);
    await terminal.type('sandbox');
    expect(await terminal.shows(/^exit \d+$/m)).toContain('exit 0');
    expect(await terminal.text()).toContain('The cluster is healthy again.');
    expect(wide(await terminal.text())).toEqual([]);
    // The playbook tells the user the next step, so the commands that it runs must not print their own
    // `Next:` lines.
    expect(await terminal.text()).not.toContain('Next:');
    await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  });

  it.runIf(hasTurn())(
    'stops the playbook from the menu, then reruns it, reads the help and admits a server with a new disk',
    async () => {
      sandbox = await CliSandbox.up();
      await load();
      await sandbox.must(0, 'sandbox', 'wipe', 's1');
      await sandbox.must(0, 'sandbox', 'start', 's1');
      await open('playbook run server-returned');
      await terminal.asks(/old disk of that server still exist\?/);
      await terminal.press('Up', 'Enter');
      await terminal.shows(/it can be put back/);
      expect(await terminal.shows(/^exit 3$/m)).toContain('Stopped by decision');
      await terminal.close();

      await open('playbook run server-returned');
      await terminal.asks(/old disk of that server still exist\?/);
      await terminal.press('Down', 'Enter');
      expect(await terminal.asks(/old disk of that server still exist\?/)).toMatch(/the\s+only\s+evidence/);
      await terminal.press('Enter');
      await terminal.asks(/to apply:/);
      await terminal.type('<');
      await terminal.asks(/❯ No, it is permanently lost/);
      await terminal.press('Enter');
      await terminal.asks(/to apply:/);
      await terminal.type('sandbox');
      // The entries that the old disk held are copied to the new one.
      expect(await terminal.asks(/to apply:/)).toMatch(/copies[\s\S]*to apply:/);
      await terminal.type('sandbox');
      await terminal.shows(/^exit \d$/m);
      const { logServers } = JSON.parse((await sandbox.run(['assess', '--json'])).stdout) as {
        logServers: { id: string; state: string }[];
      };
      expect(logServers.find(({ id }) => id === 's1')?.state).toBe('ok');
    },
  );

  it.runIf(hasTurn())(
    'moves a log off the selected servers, after going back to the previous question',
    async () => {
      sandbox = await CliSandbox.up('--logs', '2');
      await load();
      const [busy = ''] = await lastNodeset();
      await open('playbook run move-log');
      await terminal.asks(/Which log do you want to move\?/);
      await terminal.press('Down', 'Enter');
      await terminal.asks(/Which servers should the log leave\?/);
      await terminal.press('Left');
      await terminal.asks(/Which log do you want to move\?[\s\S]*❯ 1/);
      await terminal.press('Enter');
      await terminal.asks(/Which servers should the log leave\?/);
      for (let index = 1; index < Number(busy.slice(1)); index += 1) await terminal.press('Down');
      await terminal.press('Space', 'Enter');
      await terminal.asks(/to apply:/);
      await terminal.type('sandbox');
      await terminal.asks(/Move the log back now\?/);
      expect(await lastNodeset()).not.toContain(busy);
      await terminal.press('Down', 'Enter');
      expect(await terminal.shows(/^exit \d$/m)).toContain('exit 0');
    },
  );

  it.runIf(hasTurn())(
    'chooses to wait for a server, goes back, and can accept the loss only by typing the full phrase',
    async () => {
      sandbox = await CliSandbox.up('--durability', 'count:2');
      await load();
      const [one = '', two = ''] = await lastNodeset();
      await sandbox.must(0, 'sandbox', 'kill', one, two);
      await open('playbook run loglet-unsealable');
      await terminal.asks(/return with its\s+old disks\?/);
      await terminal.press('Enter');
      await terminal.asks(/Is it done\?/);
      await terminal.press('Left');
      await terminal.asks(/return with its\s+old disks\?/);
      await terminal.press('Down', 'Enter');
      await terminal.asks(/to accept that risk:/);
      await terminal.type('yes');
      expect(await terminal.asks(/to accept that risk:/)).toMatch(
        /That is not "accept-loss 1"\. Nothing was changed\./,
      );
      await terminal.type('?');
      expect(await terminal.asks(/to accept that risk:/)).toMatch(/No other answer\s+accepts it/);
      await terminal.type('accept-loss 1');
      await terminal.asks(/to apply:/);
      await terminal.type('accept-loss 1');
      expect(await terminal.asks(/to apply:/)).toMatch(/That is not "sandbox"/);
      expect(await terminal.text()).toContain('This also confirms "Continue in a new loglet"');
      await terminal.type('sandbox');
      await terminal.shows(/^exit 3$/m);
      expect(await lastNodeset()).not.toContain(one);
      expect((await sandbox.run(['assess', '--json'])).stdout).toContain('LOSS_RECORDED');
    },
  );

  it.runIf(hasTurn())('gets numbered answers and plain ASCII on a dumb terminal', async () => {
    sandbox = await CliSandbox.up();
    await load();
    await sandbox.must(0, 'seal', '1', '--apply', '--yes');
    await open('guide', { TERM: 'dumb', LANG: 'C' });
    await terminal.shows(/1\. Begin \[Enter\]/);
    await terminal.type('nonsense');
    await terminal.shows(/"nonsense" is not one of the answers/);
    await terminal.type('?');
    await terminal.shows(/gives\s+up\s+no\s+entry/);
    await terminal.type('1');
    await terminal.shows(/to apply:/);
    await terminal.type('sandbox');
    expect(await terminal.shows(/^exit \d$/m)).toContain('exit 0');
    expect(await terminal.text()).not.toMatch(/[^\n\x20-\x7e]/);
  });

  it.runIf(hasTurn())(
    'gets ASCII menus in the C locale, and can interrupt and resume a waiting playbook',
    async () => {
      sandbox = await CliSandbox.up();
      await load();
      const [gone = ''] = await lastNodeset();
      await sandbox.must(0, 'sandbox', 'kill', gone);
      await open('playbook run logservers-lost', { LANG: 'C' });
      await terminal.asks(/return within minutes\?/);
      await terminal.press('Up', 'Enter');
      await terminal.asks(/Is it done\?/);
      await terminal.press('Down', 'Enter');
      await terminal.shows(/Not yet[\s\S]*Not yet/);
      await terminal.press('C-c');
      const stopped = await terminal.shows(/^exit 130$/m);
      const runId = /playbook resume (\w{26})/.exec(stopped)?.[1] ?? '';
      expect(await terminal.text()).not.toMatch(/[^\n\x20-\x7e]/);
      await terminal.close();

      await open(`playbook resume ${runId}`);
      expect(await terminal.asks(/Is it done\?/)).toMatch(/\] Wait for the servers[\s\S]*Is it done\?/);
      await terminal.press('C-c');
      await terminal.shows(/^exit 130$/m);
    },
  );
});

/**
 * Returns the lines that the terminal had to wrap. Commands are exempt: they are printed on one line so that
 * they can be copied.
 */
function wide(text: string): string[] {
  return text.split('\n').filter((line) => line.length > 80 && !/^\s*\$ |`vlog-dr [^`]+`/.test(line));
}
