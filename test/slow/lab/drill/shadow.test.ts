import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { canonicalJson } from '../../../../src/core/canonical.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';

interface Shadow {
  readonly verdict: string;
  readonly fenced: boolean;
  readonly servers: { readonly silent: readonly string[] };
  readonly logs: readonly {
    readonly verdict: string;
    readonly rebuild: string;
    readonly segments: number;
    readonly same: number;
    readonly differences: readonly string[];
  }[];
}

/** Returns the copies that hold entries beyond their known committed position. */
function untold(inventory: string): string[] {
  return inventory
    .trim()
    .split('\n')
    .filter((line) => {
      const { state } = JSON.parse(line);
      return state?.knownCommitted !== state?.localTail;
    });
}

describe('drill shadow', () => {
  let sandbox: CliSandbox;
  let urls: readonly string[];

  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '5', '--logs', '2', '--repo', 'file:///REPO');
    const { logServers } = await sandbox.json<{ logServers: readonly { url: string }[] }>(
      0,
      'sandbox',
      'status',
    );
    urls = logServers.map((server) => server.url);
    await sandbox.must(0, 'sandbox', 'load', '--entries', '400', '--reconfigure-every', '50');
  });
  afterAll(() => sandbox.down());

  function inventories() {
    return Promise.all(
      urls.map(async (url) => [url, await (await fetch(`${url}/v1/inventory`)).text()] as const),
    );
  }

  /** Hashes everything that a control plane could change. */
  async function everything(): Promise<Record<string, string>> {
    const files = await Promise.all(
      [sandbox.file('metastore'), `${sandbox.dir}.repo`].map(async (root) => {
        const entries = await readdir(root, { recursive: true, withFileTypes: true });
        const paths = entries.filter((one) => one.isFile()).map((one) => `${one.parentPath}/${one.name}`);
        return Promise.all(paths.sort().map(async (path) => [path, await readFile(path, 'utf8')] as const));
      }),
    );
    // The order of a state's keys changes when a store moves it from its journal to its database.
    const states = (await inventories()).map(([url, text]) => {
      const items = text.trim().split('\n');
      return [url, canonicalJson(items.map((line) => JSON.parse(line)))] as const;
    });
    return Object.fromEntries(
      [...states, ...files.flat()].map(([name, text]) => [
        name,
        createHash('sha256').update(text).digest('hex'),
      ]),
    );
  }

  async function shadowed(code: number): Promise<Shadow> {
    const { stdout } = await sandbox.must(code, 'drill', 'shadow', '--json');
    return validated<Shadow>('drill-shadow', stdout);
  }

  it('rebuilds and proves every chain without changing a byte', async () => {
    // The sequencer sends the committed position to the stores shortly after the last append.
    await expect.poll(async () => (await inventories()).flatMap(([, text]) => untold(text))).toEqual([]);
    const before = await everything();
    expect(Object.keys(before).length).toBeGreaterThan(10);
    expect(Object.values(before)).not.toContain(createHash('sha256').update('').digest('hex'));
    const result = await shadowed(0);
    expect(result).toMatchObject({ verdict: 'same', fenced: false });
    expect(result.logs.map((log) => [log.rebuild, log.same, log.segments])).toEqual([
      ['proven', 8, 8],
      ['proven', 1, 1],
    ]);
    expect(await everything()).toEqual(before);
    const { stdout } = await sandbox.must(0, 'drill', 'shadow');
    expect(stdout).toContain('no fence was raised');
  });

  it('finds the same chains while clients append, and causes no append to fail', async () => {
    const load = sandbox.startLoad('1');
    await load.acknowledged(600);
    const result = await shadowed(0);
    expect(result.verdict).toBe('same');
    await load.acknowledged(load.count + 100);
    expect(await load.stop()).toMatchObject({ failed: 0, unknown: 0 });
  });

  it('reports an unproven rebuild, and a chain that the MetaStore has lost', async () => {
    await sandbox.must(0, 'sandbox', 'kill', 's1', 's2', 's3', 's4');
    const unproven = await shadowed(3);
    expect(unproven.verdict).toBe('not proven');
    expect(unproven.servers.silent).toEqual(['s1', 's2', 's3', 's4']);
    await sandbox.must(0, 'sandbox', 'start', 's1', 's2', 's3', 's4');
    await sandbox.must(0, 'sandbox', 'lose-metastore');
    const lost = await shadowed(4);
    expect(lost.logs[0]?.differences).toEqual([
      'The register is empty, and servers hold loglets of this log.',
    ]);
  });
});
