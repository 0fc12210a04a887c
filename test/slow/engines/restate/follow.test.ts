import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { isPortError } from '../../../../src/core/errors.ts';
import type { FollowEvent } from '../../../../src/engines/common/follow/status.ts';
import type { RegistersBackup } from '../../../../src/engines/common/restateReports.ts';
import { RESULT_SCHEMAS } from '../../../../src/schemas.ts';
import { FollowerProcess } from '../../../support/follower.ts';
import { realClock } from '../../../support/realClock.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { eventually, type RestateSandbox } from '../../../support/restate.ts';

const BIN = new URL('../../../../bin/vlog-dr.js', import.meta.url).pathname;
const RECONFIGURATIONS = 20;
/**
 * A version that lasts this long must be backed up. The follower polls every second and needs some time to
 * read.
 */
const STAYED_MS = 2_500;

let sandbox: RestateSandbox;
shareSandbox(['etcd', '--repo', 'file:///REPO'], (begun) => {
  sandbox = begun;
});

test('the follower backs up every register version that outlasts a poll, across reconfigurations and restarts', async () => {
  const follower = new Follower(sandbox.cli.file('vlog-dr.yaml'));
  await follower.begun;
  const truth = new Truth();
  const looking = truth.watch(sandbox);
  for (let turn = 0; turn < RECONFIGURATIONS; turn += 1) {
    await sandbox.reconfigure(turn % sandbox.logIds.length);
    if (turn === 10) {
      await sandbox.cli.must(0, 'sandbox', 'kill', 'n3');
      await sandbox.cli.must(0, 'sandbox', 'start', 'n3');
    }
    if (turn % 6 === 0) await truth.chainsStay();
  }
  // The final version must be backed up too.
  await truth.chainsStay();
  truth.end();
  await looking;
  const seen = await follower.stop();
  const missing = truth.stayed().filter((one) => !seen.has(one));
  expect(missing).toEqual([]);
  expect(follower.failures).toEqual([]);
});

test('the follower saves an edit of its configuration, and continues its archive', async () => {
  const { cli } = sandbox;
  const follower = new DataFollowerProcess(cli.file('vlog-dr.yaml'), '--metrics-port', '0');
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await follower.until('base');
  await appendFile(cli.file('vlog-dr.yaml'), 'recoveryTimeObjective: 9h\n');
  await follower.until('reloaded');
  expect(await follower.until('history', 2)).toMatchObject({ isNew: false, gaps: [] });
  await eventually('a complete backup', async () => (await follower.metric('backed_up')) === 1);
  expect(await follower.stop()).toBe(0);
  expect(follower.seen('alarm')).toEqual([]);
  // The sandbox has `localRunDir`, which --yes does not accept from an unsigned repository.
  await cli.must(
    4,
    'init',
    '--from-repository',
    `file://${cli.dir}.repo`,
    '--out',
    cli.file('saved.yaml'),
    '--yes',
  );
  expect(await cli.text('saved.yaml.unconfirmed')).toContain('recoveryTimeObjective: 9h');
});

test('while the metadata store is down, the follower reports the finding, and backup uses the caches of the nodes', async () => {
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore', '--stay-down');
  const follower = new FollowerProcess(sandbox.cli.file('vlog-dr.yaml'), ['--assess-every', '1']);
  onTestFinished(() => follower.kill());
  await follower.until('alarm', ({ finding }) => finding === 'METASTORE_UNREACHABLE');
  const { registers } = await sandbox.cli.json<{ registers: RegistersBackup }>(3, 'backup', '--no-data');
  expect(registers.source).toBe('caches');
  expect(Object.keys(registers.versions)).toEqual(
    expect.arrayContaining(['nodes_config', 'bifrost_config', 'partition_table', 'schema_registry']),
  );
});

/** `backup --follow` in a process of its own. */
class Follower {
  readonly failures: string[] = [];
  /** Resolves when the follower has backed up its first set of registers. */
  readonly begun: Promise<void>;
  readonly #events: FollowEvent[] = [];
  readonly #child;

  constructor(config: string) {
    this.#child = spawn(
      process.execPath,
      [BIN, 'backup', '--follow', '--no-data', '--json', '--config', config],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    let begin = () => {};
    this.begun = new Promise((resolve) => {
      begin = resolve;
    });
    createInterface(this.#child.stdout).on('line', (line) => {
      // The published schema also covers the `set` events that are printed for programs written against
      // dda11f9d.
      const event = RESULT_SCHEMAS['backup-follow'].parse(JSON.parse(line)) as FollowEvent;
      if (event.event === 'alarm') this.failures.push(event.message);
      this.#events.push(event);
      if (event.event === 'registers') begin();
    });
  }

  /** Stops the follower gracefully and returns every version that it backed up. */
  async stop(): Promise<Set<string>> {
    const closed = once(this.#child, 'close');
    this.#child.kill('SIGTERM');
    await closed;
    const sets = this.#events.flatMap((event) => (event.event === 'registers' ? [event.versions] : []));
    return new Set(sets.flatMap((set) => Object.entries(set).map(([key, version]) => `${key}@${version}`)));
  }
}

/** Records the register versions that the test itself observes, and how long each one stayed current. */
class Truth {
  readonly #stood = new Map<string, { readonly since: number; until: number }>();
  #awaited = 0;
  #isOver = false;

  async watch({ cluster }: RestateSandbox): Promise<void> {
    while (!this.#isOver) {
      const now = realClock.now();
      const versions = await cluster.registers.versions().catch((error: unknown) => {
        if (isPortError(error)) return new Map<string, number>();
        throw error;
      });
      for (const [key, version] of versions) {
        const name = `${key}@${version}`;
        const known = this.#stood.get(name);
        if (known === undefined) this.#stood.set(name, { since: now, until: now });
        else known.until = now;
      }
      await realClock.sleep(50);
    }
  }

  /**
   * Waits until one more version of the chains has stayed current for so long that the follower must have
   * backed it up.
   */
  async chainsStay(): Promise<void> {
    const count = () => this.stayed().filter((one) => one.startsWith('bifrost_config')).length;
    this.#awaited += 1;
    await expect.poll(count).toBeGreaterThanOrEqual(this.#awaited);
  }

  end(): void {
    this.#isOver = true;
  }

  stayed(): string[] {
    return [...this.#stood]
      .filter(([, { since, until }]) => until - since >= STAYED_MS)
      .map(([name]) => name);
  }
}
