import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { decodeJson } from '../../../core/codec/chain.ts';
import { DrError, PortError, refusal } from '../../../core/errors.ts';
import { replaceFile } from '../../../system/files.ts';
import { freePorts } from '../../../system/network.ts';
import {
  endProcess,
  identifyProcess,
  identifySelf,
  processIdentitySchema,
  processState,
} from '../../../system/processes.ts';
import { pollUntil } from '../../../system/retry.ts';
import { type EtcdCalls, throwIfDenied } from './cluster.ts';
import type { EtcdAdminOptions } from './options.ts';

/** The first member of a new cluster. */
export interface NewMember {
  readonly dataDir: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly token: string;
}

interface IsolatedStart extends NewMember {
  /** Set for a copy of a member's directory. etcd then forgets its dead peers and drops uncommitted entries. */
  readonly forced?: boolean;
}

const START_MS = 60_000;
const POLL_MS = 20;
/** The suffix of the file that records a process on a copy. `sweep` looks for these files. */
export const MARK = '.running.json';

/**
 * Starts an etcd that listens on private loopback ports, whatever addresses its data contains. The process is recorded
 * in a file while it runs, so that the next vlog-dr can stop it if this one is killed.
 */
export async function startIsolated(options: EtcdAdminOptions, calls: EtcdCalls, start: IsolatedStart) {
  const [clientPort, peerPort] = await freePorts(2);
  const clientUrl = `http://127.0.0.1:${clientPort}`;
  const child = spawn('etcd', buildFlags(start, clientUrl, `http://127.0.0.1:${peerPort}`), {
    env: cleanEnvironment(),
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let words = '';
  child.stderr.on('data', (chunk) => {
    words = `${words}${chunk}`.slice(-4_000);
  });
  await new Promise<void>((resolve, reject) => {
    child.once('spawn', resolve);
    child.once('error', (error) => reject(programFailed('etcd', error)));
  });
  const stop = async () => {
    await end(child);
    await rm(`${start.dataDir}${MARK}`, { force: true });
  };
  try {
    await record(`${start.dataDir}${MARK}`, child);
    await untilServing(options, calls, { clientUrl, child, words: () => words, name: start.dataDir });
  } catch (error) {
    await stop();
    throw error;
  }
  return { clientUrl, stop };
}

function buildFlags({ dataDir, name, peerUrl, token, forced }: IsolatedStart, client: string, peer: string) {
  return [
    ...['--name', name, '--data-dir', dataDir],
    ...['--listen-client-urls', client, '--advertise-client-urls', client, '--listen-peer-urls', peer],
    ...['--initial-advertise-peer-urls', peerUrl, '--initial-cluster', `${name}=${peerUrl}`],
    ...['--initial-cluster-token', token, '--initial-cluster-state', 'new'],
    // With the default timeouts, the member would take one to two seconds to elect itself, for each copy that is read.
    ...['--heartbeat-interval', '10', '--election-timeout', '100'],
    ...(forced === true ? ['--force-new-cluster'] : []),
    ...['--logger', 'zap', '--log-outputs', 'stderr', '--log-level', 'error'],
  ];
}

async function untilServing(
  { clock }: EtcdAdminOptions,
  calls: EtcdCalls,
  {
    clientUrl,
    child,
    words,
    name,
  }: { clientUrl: string; child: ChildProcess; words: () => string; name: string },
): Promise<void> {
  const hasExited = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const isServing = (): Promise<boolean> =>
    calls.countAll({ clientUrl }).then(
      () => true,
      (error: unknown) => {
        throwIfDenied(error, `a copy of ${name}`);
        return false;
      },
    );
  const schedule = { forMs: START_MS, everyMs: POLL_MS };
  if (await pollUntil(clock, schedule, isServing, (serves) => serves || hasExited())) return;
  throw new PortError('unavailable', {
    subject: 'etcd on a copy',
    message: `failed to start. ${describeExit(words())}`.trim(),
    isTransient: false,
  });
}

/** The last line of a panic is only a stack frame. etcd panics if a learner is forced to form a cluster by itself. */
function describeExit(output: string): string {
  const reason = /^panic: (.*)$/m.exec(output)?.[1];
  if (reason === undefined) return output.trim().split('\n').at(-1) ?? '';
  return `It panicked (${reason}), as it does on the directory of a learner. To use the member's database file alone, give \`--snapshot DIR/member/snap/db\``;
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, 'exit');
  child.kill('SIGTERM');
  await gone;
}

const markSchema = z.object({ etcd: processIdentitySchema, tool: processIdentitySchema });

export async function record(path: string, child: ChildProcess): Promise<void> {
  const [etcd, tool] = await Promise.all([identifyProcess(child.pid ?? 0), identifySelf()]);
  if (etcd !== undefined) await replaceFile(path, JSON.stringify({ etcd, tool }));
}

/** Stops the servers that dead vlog-dr processes left running in this directory. */
export async function sweep({ clock }: Pick<EtcdAdminOptions, 'clock'>, dir: string): Promise<void> {
  const names = await readdir(dir, { recursive: true }).catch(() => [] as string[]);
  for (const name of names.filter((one) => one.endsWith(MARK))) {
    const path = join(dir, name);
    const mark = decodeJson(markSchema, await readFile(path, 'utf8').catch(() => ''));
    if (!mark.ok || (await processState(mark.value.tool)) !== 'gone') continue;
    await endProcess(mark.value.etcd, clock);
    await rm(path, { force: true });
  }
}

const run = promisify(execFile);
/** `etcdctl` prints only a few lines. */
const OUTPUT_BYTES = 1024 * 1024;

const PACKAGES = { etcd: 'etcd-server', etcdctl: 'etcd-client', etcdutl: 'etcd-client' } as const;

/**
 * Removes the user's etcd variables. They are not meant for our processes, and etcd rejects some settings that are
 * given twice.
 */
export function cleanEnvironment(): NodeJS.ProcessEnv {
  const others = Object.entries(process.env).filter(([name]) => !/^ETCD(CTL)?_/.test(name));
  // etcd 3.4 runs on arm64 only with this explicit opt-in.
  const unusual = process.arch === 'arm64' ? { ETCD_UNSUPPORTED_ARCH: 'arm64' } : {};
  return { ...Object.fromEntries(others), ...unusual };
}

/**
 * Throws `PortError` with the last line of etcdctl's error output, or `E_PROGRAM_MISSING` if etcdctl is not installed.
 */
export async function etcdctl(
  args: readonly string[],
  credentials: Readonly<Record<string, string>> = {},
): Promise<void> {
  const env = { ...cleanEnvironment(), ...credentials, ETCDCTL_API: '3' };
  try {
    await run('etcdctl', args, { env, maxBuffer: OUTPUT_BYTES });
  } catch (error) {
    throw programFailed('etcdctl', error);
  }
}

/** Runs `snapshot restore`. etcd 3.4 has it only in `etcdctl`, 3.6 only in `etcdutl`, and 3.5 in both. */
export async function restoreSnapshot(args: readonly string[]): Promise<void> {
  const command = ['snapshot', 'restore', ...args];
  try {
    await run('etcdutl', command, { env: cleanEnvironment(), maxBuffer: OUTPUT_BYTES });
  } catch (error) {
    const failure = programFailed('etcdutl', error);
    if (!(failure instanceof DrError)) throw failure;
    await etcdctl(command).catch((fallback: PortError | DrError) => {
      const { stderr = '' } = (fallback.cause ?? {}) as { stderr?: string };
      throw /unknown (flag|command)/.test(stderr) ? failure : fallback;
    });
  }
}

export function programFailed(program: keyof typeof PACKAGES, error: unknown): DrError | PortError {
  const { code, stderr, message } = error as { code?: unknown; stderr?: string; message?: string };
  if (code === 'ENOENT')
    return refusal('E_PROGRAM_MISSING', {
      message: `Cannot find \`${program}\` in PATH.`,
      hint: `Install it (Debian, Ubuntu: \`apt-get install ${PACKAGES[program]}\`; macOS: \`brew install etcd\`), and run the command again.`,
      context: { program },
    });
  const text = (stderr ?? '').trim().split('\n').at(-1) ?? '';
  return new PortError('unavailable', {
    subject: program,
    message: text === '' ? (message ?? 'it failed') : text,
    cause: error,
    isTransient: false,
  });
}
