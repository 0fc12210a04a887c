import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { DrError, PortError, refusal } from '../../../core/errors.ts';
import { freePorts } from '../../../system/network.ts';
import { withPrivateProcess } from '../privateProcess.ts';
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
  /**
   * Set for a copy of a member's directory. etcd then forgets its dead peers and drops uncommitted entries.
   */
  readonly forced?: boolean;
}

/**
 * Runs an etcd that listens on private loopback ports, whatever addresses its data contains, while `use`
 * runs.
 */
export async function withIsolated<T>(
  { clock }: EtcdAdminOptions,
  calls: EtcdCalls,
  start: IsolatedStart,
  use: (etcd: { readonly clientUrl: string }) => Promise<T>,
): Promise<T> {
  const [clientPort, peerPort] = await freePorts(2);
  const etcd = { clientUrl: `http://127.0.0.1:${clientPort}` };
  const denied = (error: unknown) => void throwIfDenied(error, `a copy of ${start.dataDir}`);
  const server = {
    product: 'etcd',
    dataDir: start.dataDir,
    program: 'etcd',
    args: buildFlags(start, etcd.clientUrl, `http://127.0.0.1:${peerPort}`),
    env: cleanEnvironment(),
    stopSignal: 'SIGTERM',
    starting: { forMs: 60_000, everyMs: 10 },
    probe: () => calls.countAll(etcd).then(() => etcd, denied),
    explain: describePanic,
    spawnFailed: (error: unknown) => programFailed('etcd', error),
  } as const;
  return await withPrivateProcess(clock, server, use);
}

function buildFlags({ dataDir, name, peerUrl, token, forced }: IsolatedStart, client: string, peer: string) {
  return [
    ...['--name', name, '--data-dir', dataDir],
    ...['--listen-client-urls', client, '--advertise-client-urls', client, '--listen-peer-urls', peer],
    ...['--initial-advertise-peer-urls', peerUrl, '--initial-cluster', `${name}=${peerUrl}`],
    ...['--initial-cluster-token', token, '--initial-cluster-state', 'new'],
    // With the default timeouts, the member would take one to two seconds to elect itself, for each copy that
    // is read.
    ...['--heartbeat-interval', '2', '--election-timeout', '20'],
    ...(forced === true ? ['--force-new-cluster'] : []),
    ...['--logger', 'zap', '--log-outputs', 'stderr', '--log-level', 'error'],
  ];
}

/**
 * The last line of a panic is only a stack frame. etcd panics if a learner is forced to form a cluster by
 * itself.
 */
function describePanic(output: string): string | undefined {
  const reason = /^panic: (.*)$/m.exec(output)?.[1];
  if (reason === undefined) return undefined;
  return (
    `It panicked (${reason}), as it does on the directory of a learner. ` +
    "To use the member's database file alone, give `--snapshot DIR/member/snap/db`"
  );
}

const run = promisify(execFile);
/** `etcdctl` prints only a few lines. */
const OUTPUT_BYTES = 1024 * 1024;

const PACKAGES = { etcd: 'etcd-server', etcdctl: 'etcd-client', etcdutl: 'etcd-client' } as const;

/**
 * Removes the user's etcd variables. They are not meant for our processes, and etcd rejects some settings
 * that are given twice.
 */
export function cleanEnvironment(): NodeJS.ProcessEnv {
  const others = Object.entries(process.env).filter(([name]) => !/^ETCD(CTL)?_/.test(name));
  // etcd 3.4 runs on arm64 only with this explicit opt-in.
  const unusual = process.arch === 'arm64' ? { ETCD_UNSUPPORTED_ARCH: 'arm64' } : {};
  return { ...Object.fromEntries(others), ...unusual };
}

/**
 * Throws `PortError` with the last line of etcdctl's error output, or `E_PROGRAM_MISSING` if etcdctl is not
 * installed.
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
      hint:
        `Install it (Debian, Ubuntu: \`apt-get install ${PACKAGES[program]}\`; macOS: ` +
        '`brew install etcd`), and run the command again.',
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
