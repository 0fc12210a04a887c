import { execFile } from 'node:child_process';
import { realpath } from 'node:fs/promises';
import { delimiter, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { DrError, PortError, refusal } from '../../../../core/errors.ts';
import { durationText } from '../../../../core/text.ts';
import { checkProgram } from '../../../../system/checkProgram.ts';
import { isProgram, programInPath } from '../../../../system/processes.ts';

const run = promisify(execFile);
const PACKAGES = { etcd: 'etcd-server', etcdctl: 'etcd-client', etcdutl: 'etcd-client' } as const;
export const PROGRAMS = Object.keys(PACKAGES);
/** The first release with learners and the `/v3` gateway. */
const OLDEST_SUPPORTED = '3.4';

/** An etcd on this machine. */
export interface Installation {
  readonly dir: string;
  readonly version: string;
}

/** The release of etcd that a member runs, or would run at its next start. */
export interface MemberVersion {
  readonly name: string;
  readonly version: string;
}

/** Lists every etcd in PATH, in its order, because an operator may need several releases for several sites. */
export async function listInstallations(path = process.env.PATH ?? ''): Promise<Installation[]> {
  return (await runEachEtcd(path)).flatMap((found) => (found instanceof DrError ? [] : [found]));
}

/** Explains why `listInstallations` has left out an etcd, if it has. */
export async function findUnusableEtcd(path = process.env.PATH ?? ''): Promise<DrError | undefined> {
  return (await runEachEtcd(path)).find((found) => found instanceof DrError);
}

async function runEachEtcd(path: string): Promise<(Installation | DrError)[]> {
  const found = new Map<string, Installation | DrError>();
  for (const entry of path.split(delimiter)) {
    const program = resolve(entry, 'etcd');
    if (entry === '' || !(await isProgram(program))) continue;
    const identity = await realpath(program);
    if (found.has(identity)) continue;
    try {
      const output = await checkProgram(program, ['--version'], cleanEnvironment());
      const version = /^etcd Version: (\S+)/m.exec(output)?.[1];
      if (version !== undefined) found.set(identity, { dir: resolve(entry), version });
    } catch (error) {
      if (!(error instanceof DrError)) throw error;
      found.set(identity, error);
    }
  }
  return [...found.values()];
}

/** `3.5` for `3.5.30`. All releases of one minor version store their data in the same format. */
export function minorVersion(version: string): string {
  return version.split('.', 2).join('.');
}

export function compareVersions(a: string, b: string): number {
  return minorVersion(a).localeCompare(minorVersion(b), 'en', { numeric: true });
}

export function findOldest<T extends { readonly version: string }>(all: readonly T[]): T | undefined {
  return all.toSorted((a, b) => compareVersions(a.version, b.version))[0];
}

/**
 * Chooses the etcd that opens data of `dataVersion`, and whose result `members` must be able to open. etcd
 * upgrades data but never downgrades it, so this is the oldest release between the two.
 */
export function chooseInstallation(
  installed: readonly Installation[],
  dataVersion: string = OLDEST_SUPPORTED,
  members: readonly MemberVersion[] = [],
): Installation {
  const oldest = findOldest(members);
  if (oldest !== undefined && compareVersions(oldest.version, dataVersion) < 0)
    throw refusal('E_VERSION_TOO_OLD', {
      message: `${oldest.name} has etcd ${oldest.version}, which cannot open data of etcd ${minorVersion(dataVersion)}.`,
      hint: `Install etcd ${minorVersion(dataVersion)} on its host, ahead of any other etcd in PATH, and run the command again.`,
    });
  const fits = ({ version }: Installation) =>
    [OLDEST_SUPPORTED, dataVersion].every((least) => compareVersions(version, least) >= 0) &&
    (oldest === undefined || compareVersions(version, oldest.version) <= 0);
  const chosen = findOldest(installed.filter(fits));
  if (chosen !== undefined) return chosen;
  if (installed.length === 0) throw programMissing('etcd');
  const wanted = minorVersion(oldest?.version ?? dataVersion);
  const versions = installed.map(({ version, dir }) => `${version} in ${dir}`).join(' and ');
  throw refusal('E_PROGRAM_MISSING', {
    message: `A recovery of this MetaStore needs etcd ${wanted} on this machine, which has only ${versions}.`,
    hint:
      `Copy etcd, etcdctl and any etcdutl from a member's host, or from a release of etcd ${wanted}, ` +
      'into one directory. Put that directory first in PATH, and run the command again.',
    context: { program: 'etcd', version: wanted },
  });
}

/** Returns the path of the program that restores snapshots. It prefers the one beside `etcd`. */
async function findRestoreProgram({ dir, version }: Installation): Promise<string> {
  // etcd 3.4 has `snapshot restore` only in etcdctl, 3.6 only in etcdutl, and 3.5 in both.
  const name = compareVersions(version, '3.6') < 0 ? 'etcdctl' : 'etcdutl';
  const program = (await isProgram(join(dir, name))) ? join(dir, name) : await programInPath(name);
  if (program === undefined) throw programMissing(name);
  return program;
}

/** Throws `E_PROGRAM_MISSING` unless the program that restores snapshots can start. */
export async function checkRestoreProgram(installation: Installation): Promise<void> {
  const env = { ...cleanEnvironment(), ETCDCTL_API: '3' };
  await checkProgram(await findRestoreProgram(installation), ['version'], env);
}

const BASE_TIMEOUT_MS = 60_000;
const SLOWEST_BYTES_PER_MS = 1_000;

/** Starting, restoring, compacting and defragmenting each read the whole database, so their timeout grows with it. */
export function allowTimeFor(databaseBytes: number): number {
  return BASE_TIMEOUT_MS + Math.ceil(databaseBytes / SLOWEST_BYTES_PER_MS);
}

/** Runs `snapshot restore`. Throws `PortError` with the last line of its error output. */
export async function runRestore(
  installation: Installation,
  args: readonly string[],
  { signal, timeoutMs }: { readonly signal?: AbortSignal | undefined; readonly timeoutMs: number },
): Promise<void> {
  const program = await findRestoreProgram(installation);
  const name = program.endsWith('etcdutl') ? 'etcdutl' : 'etcdctl';
  const env = { ...cleanEnvironment(), ETCDCTL_API: '3' };
  try {
    await run(program, ['snapshot', 'restore', ...args], {
      env,
      signal,
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
    });
  } catch (error) {
    signal?.throwIfAborted();
    const isLate = (error as { killed?: boolean }).killed === true;
    throw programFailed(
      name,
      isLate ? new Error(`it did not finish within ${durationText(timeoutMs)}`) : error,
    );
  }
}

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

function programMissing(program: keyof typeof PACKAGES): DrError {
  return refusal('E_PROGRAM_MISSING', {
    message: `Cannot find \`${program}\` in PATH.`,
    hint:
      `Install it (Debian, Ubuntu: \`apt-get install ${PACKAGES[program]}\`; macOS: ` +
      "`brew install etcd`), or copy it from a member's container into a directory in PATH " +
      '(`docker cp CONTAINER:/usr/local/bin/. DIRECTORY`). Then run the command again.',
    context: { program },
  });
}

export function programFailed(program: keyof typeof PACKAGES, error: unknown): DrError | PortError {
  const { code, stderr, message } = error as { code?: unknown; stderr?: string; message?: string };
  if (code === 'ENOENT') return programMissing(program);
  const text = (stderr ?? '').trim().split('\n').at(-1) ?? '';
  return new PortError('unavailable', {
    subject: program,
    message: text === '' ? (message ?? 'it failed') : text,
    cause: error,
    isTransient: false,
  });
}
