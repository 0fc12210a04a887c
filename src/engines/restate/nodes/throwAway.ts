import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { open, stat, symlink } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { pathToFileURL } from 'node:url';
import { PortError } from '../../../core/errors.ts';
import { openFileRepository } from '../../../repository/backends/file.ts';
import { isRepositoryKey, type Repository } from '../../../repository/repository.ts';
import { makeDirectory, replaceFile } from '../../../system/durableFile.ts';
import { readText } from '../../../system/input.ts';
import type { Clock } from '../../../system/ports.ts';
import { listenPrivately, relayPrivately } from '../../../system/privatePort.ts';
import { pollUntil } from '../../../system/retry.ts';
import { createSocketDirectory } from '../../../system/socketDirectory.ts';
import type { RestateCluster } from '../cluster.ts';
import { serverProgram } from './local.ts';

/** An empty Restate node that only this user can reach, with a snapshot destination of its own. */
export interface ThrowAwayRestate {
  readonly address: string;
  readonly adminUrl: string;
  readonly cluster: RestateCluster;
  readonly destination: Repository;
}

interface Launch {
  /** An empty directory, which the caller deletes. */
  readonly dir: string;
  readonly clusterName: string;
  readonly clock: Clock;
  readonly connect: (address: string, requestTimeoutMs: number) => RestateCluster;
  readonly defer: (cleanUp: () => Promise<void>) => void;
}

const BUCKET = 'snapshots';
const NODE_NAME = 'test-restore';
const STARTING = { forMs: 60_000, everyMs: 100 };
const REQUEST_MS = 30_000;

/**
 * The node inherits no environment, because `RESTATE_*` and `AWS_*` variables could point it at the
 * production metadata store or bucket. It has no ingress, and listens only on unix sockets.
 */
export async function startThrowAwayRestate(launch: Launch): Promise<ThrowAwayRestate> {
  const { dir, clock, defer } = launch;
  const program = await serverProgram();
  const destination = await openFileRepository(pathToFileURL(join(dir, BUCKET)).href);
  const endpoint = await serveReadOnly(launch);
  const sockets = await createSocketDirectory();
  defer(sockets.close);
  // Restate creates its sockets among its data, where their paths may be too long. The link shortens them.
  const baseDir = join(sockets.path, 'data');
  await makeDirectory(join(dir, 'data'));
  await symlink(resolve(dir, 'data'), baseDir);
  const address = `unix:${join(baseDir, NODE_NAME, 'fabric.sock')}`;
  // Check commands and Restate's CLI need an HTTP address.
  const admin = await relayPrivately(join(baseDir, NODE_NAME, 'admin.sock'));
  defer(admin.close);
  const adminUrl = `http://127.0.0.1:${admin.port}`;
  const [configFile, outputFile] = [join(dir, 'restate.toml'), join(dir, 'output.txt')];
  await replaceFile(configFile, formatConfig(launch, { baseDir, address, adminUrl, endpoint }));
  const output = await open(outputFile, 'a');
  const child = spawn(program, ['-c', configFile, '--no-logo'], {
    cwd: dir,
    env: { HOME: dir, TMPDIR: dir, AWS_EC2_METADATA_DISABLED: 'true', DO_NOT_TRACK: 'true' },
    stdio: ['ignore', output.fd, output.fd],
  });
  defer(startReaper(child, [sockets.path, dir]));
  // A node that cannot start may exit while its output file is still being closed.
  const exited = new Promise((done) => child.once('exit', done));
  await once(child, 'spawn').finally(() => output.close());
  defer(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  const cluster = launch.connect(address, REQUEST_MS);
  defer(() => cluster.close());
  const isUp = async (): Promise<boolean> => (await cluster.observeNode(address)).answer.kind === 'answered';
  if (await pollUntil(clock, STARTING, isUp, (up) => up || child.exitCode !== null))
    return { address, adminUrl, cluster, destination };
  const said = (await readText(outputFile)).trim().split('\n').at(-1);
  throw new PortError('unavailable', {
    subject: 'the temporary Restate node',
    message: `it did not start: ${said}`,
  });
}

/**
 * Restate refuses `file://` for snapshots, so the directory is served as a bucket that supports only
 * downloads.
 */
async function serveReadOnly({ dir, defer, clock }: Launch): Promise<string> {
  const server = createServer(async (request, response) => {
    const key = (request.url ?? '').replace(/^\/|\?.*$/g, '');
    const isAllowed = request.method === 'GET' && key.startsWith(`${BUCKET}/`) && isRepositoryKey(key);
    const file = isAllowed ? await stat(join(dir, key)).catch(() => undefined) : undefined;
    if (file?.isFile() !== true) return void response.writeHead(isAllowed ? 404 : 403).end();
    const modified = new Date(clock.now()).toUTCString();
    response.writeHead(200, {
      'content-length': file.size,
      etag: `"${file.size}"`,
      'last-modified': modified,
    });
    // Errors can be ignored, because the node retries a failed download.
    await pipeline(createReadStream(join(dir, key)), response).catch(() => response.destroy());
  });
  const { port, close } = await listenPrivately((socket) => {
    server.emit('connection', socket);
    socket.resume();
  });
  defer(close);
  return `http://127.0.0.1:${port}`;
}

function formatConfig(
  { clusterName }: Launch,
  { baseDir, address, adminUrl, endpoint }: Record<'baseDir' | 'address' | 'adminUrl' | 'endpoint', string>,
): string {
  return `roles = ["admin", "worker", "log-server", "metadata-server"]
cluster-name = ${JSON.stringify(clusterName)}
node-name = "${NODE_NAME}"
auto-provision = false
base-dir = "${baseDir}"
listen-mode = "unix"
disable-telemetry = true
rocksdb-total-memory-size = "512 MiB"
advertised-address = "${address}"
[metadata-client]
type = "replicated"
addresses = ["${address}"]
[admin]
advertised-address = "${adminUrl}/"
[worker.snapshots]
destination = "s3://${BUCKET}"
aws-region = "us-east-1"
aws-endpoint-url = "${endpoint}"
aws-allow-http = true
aws-access-key-id = "unused"
aws-secret-access-key = "unused"
`;
}

/** Waits for the end of its input. A line means that the process has exited, so that its id may be reused. */
const SCRIPT = `pid=$1
shift
while read -r _; do pid=; done
[ -z "$pid" ] || kill -KILL "$pid"
rm -rf -- "$@" || { sleep 1; rm -rf -- "$@"; }`;

/**
 * Kills a child process and deletes its directories if this process ends without cleaning up: after SIGKILL, a
 * second interrupt, a hangup or a closed pipe. A temporary node holds a copy of production data, so it must
 * not be left behind. Returns a function that stops the reaper.
 */
function startReaper(child: ChildProcess, dirs: readonly string[]): () => Promise<void> {
  // The reaper has its own session, so that the terminal's signals do not reach it.
  const reaper = spawn('/bin/sh', ['-c', SCRIPT, 'vlog-dr-reaper', String(child.pid ?? ''), ...dirs], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // The normal clean-up does not depend on the reaper, so its failures are ignored.
  reaper.on('error', () => {});
  reaper.stdin.on('error', () => {});
  child.once('exit', () => reaper.stdin.write('\n'));
  return async () => void reaper.kill('SIGKILL');
}
