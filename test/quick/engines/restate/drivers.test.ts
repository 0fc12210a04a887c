import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { HooksControl, ProcessControl } from '../../../../src/config/config.ts';
import { parseConfigText } from '../../../../src/config/parse.ts';
import { isPrivate } from '../../../../src/engines/common/signing.ts';
import { openPlatform } from '../../../../src/engines/hosts/open.ts';
import type { NodeLocation } from '../../../../src/engines/restate/cluster.ts';
import { DriverNodeControl } from '../../../../src/engines/restate/nodes/driverNodeControl.ts';
import { readMarker } from '../../../../src/engines/restate/nodes/marker.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const AWKWARD = `-rf a 'b' "c" $(touch injected) \`touch injected\`; *`;
const RUN = '01RUN';

let dir: string;
let node: NodeLocation & { dataDir: string };

beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-drivers-'));
  node = { name: 'n1', address: 'http://n1.invalid:5122', dataDir: join(dir, AWKWARD) };
  await put('state', 'running\n');
  await put(
    `${AWKWARD}/n1/.cluster-marker`,
    '{"cluster_name":"shop","cluster_fingerprint":18446744073709551000}',
  );
  await put(`${AWKWARD}/n1/log-store/000004.log`, 'storage-marker\0{"id":7,"created_at":"2026"}');
  await put(`${AWKWARD}/n1/db/OPTIONS-000009`, '[CFOptions "data-5"]\n');
  await put(`${AWKWARD}/n1/db/OPTIONS-000010`, '[CFOptions "data-0"]\n[CFOptions "data-2"]\n');
  await put(`${AWKWARD}/n1/replicated-metadata-server/CURRENT`, 'old');
  // The stand-ins come first in PATH, so no real ssh, systemctl or docker can run.
  for (const program of ['ssh', 'systemctl', 'docker', 'sudo']) await standIn(program, 'exit 99');
  vi.stubEnv('PATH', `${join(dir, 'bin')}:${process.env.PATH}`);
});

afterEach(async () => {
  vi.unstubAllEnvs();
  const injected = (await readdir(dir, { recursive: true })).filter((path) => /(^|\/)injected$/.test(path));
  await rm(dir, { recursive: true });
  expect(injected).toEqual([]);
});

async function put(path: string, text: string): Promise<void> {
  await mkdir(dirname(join(dir, path)), { recursive: true });
  await writeFile(join(dir, path), text, { mode: 0o755 });
}

/**
 * Installs a program that records its arguments in the file `calls`, and runs the script in the test's
 * directory.
 */
function standIn(program: string, script: string): Promise<void> {
  return put(
    `bin/${program}`,
    `#!/bin/sh\ncd '${dir}'\necho "${program} $*" | head -n 1 >> calls\n${script}\n`,
  );
}

const read = (path: string) => readFile(join(dir, path), 'utf8');
const list = async (path = '') => (await readdir(join(node.dataDir, 'n1', path))).sort();

async function open(
  processControl: ProcessControl,
  answers = async () => (await read('state')) === 'running\n',
) {
  const warnings: string[] = [];
  const unreachable: string[] = [];
  const context = {
    clock: new VirtualClock(),
    reporter: { ...silentReporter, warn: (text: string) => void warnings.push(text) },
  };
  const { driver } = await openPlatform({ processControl, nodes: [] }, context);
  if (driver === undefined) throw new Error('the commands are only printed');
  const control = new DriverNodeControl([node], {
    ...context,
    driver,
    watch: { answers },
    defaultDataDir: () => dir,
    stopUnreachable: async ({ name }) => void unreachable.push(name),
  });
  return { control, warnings, unreachable };
}

function hooks(changed: Partial<HooksControl> = {}): HooksControl {
  return {
    kind: 'hooks',
    directory: dir,
    status: ['cat', 'state'],
    stop: [
      'sh',
      '-c',
      'echo stopped > state; ' +
        'printf "%s|" "$VLOG_DR_NODE" "$VLOG_DR_NODE_HOST" "$VLOG_DR_NODE_DATA_DIR" "$VLOG_DR_STOP" > told',
    ],
    start: ['sh', '-c', 'echo running > state'],
    shell: ['sh'],
    ...changed,
  };
}

async function recover(control: DriverNodeControl): Promise<void> {
  await control.stop(node, 'at once');
  await control.setMetadataAside(node, RUN);
  await control.setPartitionsAside(node, RUN);
  await control.start(node);
  expect(await list()).toEqual([
    '.cluster-marker',
    `db.${RUN}.old`,
    'log-store',
    `replicated-metadata-server.${RUN}.old`,
  ]);
  expect(await read('state')).toBe('running\n');
}

const refused = { code: 'E_NODE_CONTROL' };

describe('hooks', () => {
  test('stop, change and start a node, and receive its names as text', async () => {
    await recover((await open(hooks())).control);
    expect(await read('told')).toBe(`n1|n1.invalid|${node.dataDir}|immediate|`);
  });

  test('a relative directory that starts with a dash is a path, not an option', async () => {
    const { control } = await open(hooks());
    await control.stop(node, 'in order');
    await control.setMetadataAside({ ...node, dataDir: AWKWARD }, RUN);
    expect(await list()).toContain(`replicated-metadata-server.${RUN}.old`);
  });

  test('a directory is not changed while the node runs, or if the status is not understood', async () => {
    const before = await list();
    const { control } = await open(hooks(), async () => false);
    await expect(control.setDataAside(node, RUN)).rejects.toMatchObject(refused);
    await put('state', '');
    await expect(control.setDataAside(node, RUN)).rejects.toMatchObject(refused);
    await expect(control.stop(node, 'in order')).rejects.toMatchObject(refused);
    expect(await list()).toEqual(before);
  });

  test('a node that still answers is not stopped, whatever the driver says', async () => {
    const { control } = await open(hooks(), async () => true);
    await expect(control.stop(node, 'in order')).rejects.toMatchObject(refused);
    await expect(control.setMetadataAside(node, RUN)).rejects.toMatchObject(refused);
    expect(await control.findObstacle(node)).toBeDefined();
  });

  test('a shell hook that does not run the script fails the step', async () => {
    const { control } = await open(hooks({ shell: ['true'] }));
    await control.stop(node, 'in order');
    await expect(control.setMetadataAside(node, RUN)).rejects.toMatchObject(refused);
  });

  test('start fails if the node exits, and close reports a node that is left stopped', async () => {
    const { control, warnings } = await open(hooks({ start: ['true'] }));
    await control.stop(node, 'in order');
    control.close();
    expect(warnings).toEqual([expect.stringContaining('n1')]);
    await expect(control.start(node)).rejects.toMatchObject(refused);
  });
});

describe('the directory scripts', () => {
  test('read the same marker as a local read, and report a directory without a node', async () => {
    const { control } = await open(hooks());
    const marker = await control.marker(node.dataDir, 'n1');
    expect(marker).toMatchObject({ nodeId: 7, nodeName: 'n1', clusterName: 'shop', partitions: [0, 2] });
    expect(marker).toEqual(await readMarker(node.dataDir, 'n1'));
    await expect(control.marker(join(dir, 'bin'), 'n1')).rejects.toMatchObject({ code: 'E_USAGE' });
    expect(await control.findObstacle(node)).toBeUndefined();
    expect(await control.findObstacle({ ...node, dataDir: join(dir, 'bin') })).toBeDefined();
  });

  test('find the id in a separate write-ahead log', async () => {
    await rm(join(node.dataDir, 'n1/log-store/000004.log'));
    await put(`${AWKWARD}/n1/log-store/OPTIONS-000007`, `  wal_dir=${node.dataDir}/wal\n`);
    await put(`${AWKWARD}/wal/000004.log`, 'storage-marker\0{"id":9,"created_at":"2026"}');
    expect(await (await open(hooks())).control.marker(node.dataDir, 'n1')).toMatchObject({ nodeId: 9 });
  });

  test('keep both stores if the node was started between two attempts', async () => {
    const { control } = await open(hooks());
    await control.stop(node, 'in order');
    await control.setMetadataAside(node, RUN);
    await control.setMetadataAside(node, RUN);
    await put(`${AWKWARD}/n1/replicated-metadata-server/CURRENT`, 'new');
    await control.setMetadataAside(node, RUN);
    expect((await list()).filter((name) => name.startsWith('replicated'))).toEqual([
      `replicated-metadata-server.${RUN}.2.old`,
      `replicated-metadata-server.${RUN}.old`,
    ]);
  });

  test('finish an interrupted move of all data, and accept an empty disk', async () => {
    const { control } = await open(hooks());
    await control.stop(node, 'in order');
    await put(`${AWKWARD}/n1/data.${RUN}.old/moved`, '');
    await put(`${AWKWARD}/n1/${AWKWARD}`, '');
    await control.setDataAside(node, RUN);
    expect(await list()).toEqual([`data.${RUN}.old`]);
    expect(await list(`data.${RUN}.old`)).toEqual([
      AWKWARD,
      '.cluster-marker',
      'db',
      'log-store',
      'moved',
      'replicated-metadata-server',
    ]);
    await control.setDataAside({ ...node, dataDir: join(dir, 'empty') }, RUN);
    expect(existsSync(join(dir, 'empty'))).toBe(false);
  });
});

describe('systemd over ssh, with stand-ins', () => {
  const systemd = {
    kind: 'systemd',
    automatic: true,
    unit: '-restate',
    sudo: true,
    ssh: { user: 'ops' },
  } as const;
  const show = (load: string, active: string) =>
    `printf 'MainPID=0\\nLoadState=${load}\\nActiveState=${active}\\n'`;

  beforeEach(async () => {
    await standIn('ssh', 'echo Welcome; exec sh');
    await standIn('sudo', 'shift 2; exec "$@"');
  });

  test('stops, changes and starts a node', async () => {
    await standIn(
      'systemctl',
      `case $1 in stop) echo stopped > state ;; start) echo running > state ;; kill) exit 1 ;;
        show) if grep -q running state; then ${show('loaded', 'activating')}; else ${show('loaded', 'failed')}; fi ;; esac`,
    );
    await recover((await open(systemd)).control);
    expect(await read('calls')).toMatch(/^ssh .*BatchMode=yes.* -l ops -- n1\.invalid sh$/m);
    expect(await read('calls')).toMatch(/^sudo -n -- systemctl stop -- -restate$/m);
  });

  test('a unit that does not exist is not evidence of a stopped node', async () => {
    await standIn('systemctl', show('not-found', 'inactive'));
    await expect(
      (await open(systemd, async () => false)).control.stop(node, 'in order'),
    ).rejects.toMatchObject(refused);
  });

  test('an unreachable host is left to the operator, and its directory is never changed', async () => {
    await standIn('ssh', 'echo "ssh: connect to host n1 port 22: No route to host" >&2; exit 255');
    const { control, unreachable } = await open(systemd, async () => false);
    await control.stop(node, 'in order');
    expect(unreachable).toEqual(['n1']);
    await expect(control.setMetadataAside(node, RUN)).rejects.toMatchObject(refused);
  });

  const proxyEnded = 'kex_exchange_identification: Connection closed by remote host';

  test.each([
    [true, 'ssh: Could not resolve hostname n1: Name or service not known'],
    [true, `channel 0: open failed: connect failed: No route to host\n${proxyEnded}`],
    [false, `ssh: connect to host bastion port 22: Connection refused\n${proxyEnded}`],
    [false, `/bin/bash: line 1: /nonexistent: No such file or directory\n${proxyEnded}`],
    [false, 'ssh: connect to host n1 port 22: Network is unreachable'],
    [false, 'ssh: Could not resolve hostname n1: Temporary failure in name resolution'],
    [false, 'Bad owner or permissions on /home/ops/.ssh/config'],
    [false, 'No user exists for uid 65534'],
  ])('counts a host as unreachable (%s) when ssh prints %j', async (isDown, stderr) => {
    await put('stderr', stderr);
    await standIn('ssh', 'cat stderr >&2; exit 255');
    const { control, unreachable } = await open(systemd, async () => false);
    const error = await control.stop(node, 'in order').catch((reason: unknown) => reason);
    expect(unreachable).toEqual(isDown ? ['n1'] : []);
    if (!isDown)
      expect(error).toMatchObject({ ...refused, message: expect.stringContaining('Make ssh work') });
  });
});

describe('Docker, with a stand-in', () => {
  const docker = { kind: 'docker', automatic: true } as const;
  const container = async (changed: object = {}) => {
    const fields = {
      Id: 'c1',
      Image: 'sha256:1',
      Config: { User: '1000' },
      HostConfig: { AutoRemove: false },
    };
    const Mounts = [{ Type: 'volume', Destination: node.dataDir }];
    for (const [state, Status] of Object.entries({ running: 'running', stopped: 'exited' }))
      await put(`${state}.json`, JSON.stringify([{ ...fields, Mounts, State: { Status }, ...changed }]));
    await standIn(
      'docker',
      `for last; do :; done
      case $1 in container) cat "$(cat state).json" ;; stop) echo stopped > state ;; start) echo running > state ;;
        exec) grep -q running state && sh -c "$last" ;; run) sh -c "$last" ;; esac`,
    );
  };

  test("stops and starts a container, and changes its volumes in a container with the node's image and user", async () => {
    await container();
    const { control } = await open(docker);
    expect(await control.marker(node.dataDir, 'n1')).toMatchObject({ nodeId: 7 });
    await recover(control);
    expect(await read('calls')).toContain(
      'docker run --rm --network=none --volumes-from=c1 --user=1000 --entrypoint=sh sha256:1 -c ',
    );
  });

  test('refuses to stop a container that was started with --rm', async () => {
    await container({ HostConfig: { AutoRemove: true } });
    await expect((await open(docker)).control.stop(node, 'in order')).rejects.toMatchObject(refused);
    expect(await read('state')).toBe('running\n');
  });

  test('reports a directory that is not in a volume', async () => {
    await container({ Mounts: [{ Type: 'volume', Destination: `${node.dataDir}/n` }] });
    expect(await (await open(docker)).control.findObstacle(node)).toContain('volume');
  });
});

test.each(['systemd', 'docker', 'kubernetes'])(
  'an existing %s configuration only prints commands',
  async (kind) => {
    const text =
      "{driver: restate, cluster: {name: a}, addresses: ['http://a:1'], processControl: " +
      `{kind: ${kind}}}`;
    const config = parseConfigText(text, join(dir, 'vlog-dr.yaml'));
    if (config.driver !== 'restate') throw new Error('not a Restate configuration');
    expect(await openPlatform(config, { clock: new VirtualClock(), reporter: silentReporter })).toEqual({});
  },
);

test('a key may be readable by its group only if root owns it', () => {
  const accepted = (uid: number) =>
    [0o400, 0o600, 0o440, 0o640, 0o660, 0o644].filter((mode) => isPrivate({ mode, uid }));
  expect(accepted(0)).toEqual([0o400, 0o600, 0o440, 0o640]);
  expect(accepted(1_000)).toEqual([0o400, 0o600]);
});
