import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { scriptText } from '../../../core/commandLine.ts';
import { digestFile } from './digests.ts';
import type { MemberLayout, MemberProduct, NewData } from './product.ts';

/** The separate log directory as one word, or no word. */
const LOGS = `\${logs:+"$logs"}`;

export interface Installation {
  readonly product: Pick<MemberProduct<never>, 'stateDir' | 'logPattern'>;
  readonly name: string;
  readonly runId: string;
  readonly data: NewData;
  readonly layout: Partial<MemberLayout>;
  /** Shell lines that set `data` and `logs`. */
  readonly directories: readonly string[];
  /** A shell word for the uid that owns the new files. It is expanded in the data directory. */
  readonly owner: string;
}

/**
 * Returns the POSIX shell commands that give a stopped member its new data. They can be joined by semicolons or by
 * newlines. They change no setting and delete no old file.
 *
 * Everything happens inside the data directory, which may be a mount point. The last rename is the commit:
 * it brings in the new state together with a marker of this run. After an earlier interruption, the script starts
 * again from the beginning. A script that finds the marker does nothing, because the member may have voted
 * since, and must never lose its data again.
 */
export async function installScript(installation: Installation): Promise<string[]> {
  const { product, name, data, layout, owner } = installation;
  const { stateDir: state, logPattern } = product;
  const [member, marker] = [scriptText([name]), `${state}/recovered-$run`];
  return [
    ...startScript(installation),
    'umask 022',
    `mkdir -p -m 700 "$data" ${LOGS}`,
    'cd "$data"',
    // The script of a killed run may still be running.
    'exec 9<.',
    '! command -v flock >/dev/null || flock 9',
    `[ ! -e ${marker} ] || exit 0`,
    checkMounts(state),
    'aside() { old=$1.$run.old; while [ -e "$old" ]; do old=$old.old; done; [ ! -e "$1" ] || mv "$1" "$old"; }',
    'new=$run.new',
    'rm -rf $new',
    'mkdir -m 700 $new',
    ...(data.input === undefined ? [] : await receiveInput(data.input)),
    ...data.prepare(layout),
    `echo ${member} >$new/${marker}`,
    `owner=${owner}`,
    `[ "$(id -u)" != 0 ] || [ -z "$owner" ] || { chown -R "$owner" $new; chown "$owner" . ${LOGS}; }`,
    // The new data must not be more widely readable than the old.
    `case $(stat -Lc %a ${state} 2>/dev/null) in *00) chmod go= $new/${state};; *0) chmod o= $new/${state};; esac`,
    `aside ${state}`,
    `[ -z "$logs" ] || for f in ${logPattern}; do aside "$f"; done`,
    ...data.finish(layout),
    `sync -f $new ${LOGS} 2>/dev/null || sync`,
    `mv $new/${state} .`,
    'rm -r $new',
    'sync . 2>/dev/null || sync',
  ];
}

/** Returns the start of every script, which fails on the host of another member that this run has replaced. */
export function startScript({ product, name, runId, directories }: Installation): string[] {
  return [
    `run=${runId}`,
    'fail() { echo "$*" >&2; exit 1; }',
    ...directories,
    `marker=$data/${product.stateDir}/recovered-$run`,
    `[ ! -e "$marker" ] || grep -qxF ${scriptText([name])} "$marker" || fail "this host has the new data of $(cat "$marker"). If that is a mistake, stop its member, interrupt vlog-dr, and run force-new-cluster again."`,
  ];
}

async function receiveInput(path: string): Promise<string[]> {
  const { size } = await stat(path);
  return ['input=$new/input', `head -c ${size} >$input`, await checkInput(path, '$input')];
}

/** The digest catches a broken transfer, and a file that an earlier recovery left under the same name. */
export async function checkInput(original: string, copy: string): Promise<string> {
  return `sha256sum <${copy} | grep -q ^${await digestFile(original)} || fail "this is not the ${basename(original)} of run $run, or only a part of it; copy it again"`;
}

export function checkMounts(stateDir: string): string {
  const mounts = `grep -F " $(readlink -f "$data")/${stateDir}" /proc/mounts`;
  return `! ${mounts} | grep -E "/${stateDir}[ /]" || fail "this mount would hide the new data"`;
}

export function assignDirectories({
  dataDir,
  logDir = '',
}: Pick<MemberLayout, 'dataDir' | 'logDir'>): string[] {
  return [`data=${scriptText([dataDir])}`, `logs=${logDir && scriptText([logDir])}`];
}

/**
 * Returns a shell word for the uid of a service whose settings may not name a user. It tries that user, the
 * owners of the current directory and its parent, and the package's account. It skips root, who owns every
 * new disk and can use the files of any other user.
 */
export function guessOwner(user: string, account: string): string {
  const candidates = `id -u ${user}; stat -c %u . ..; id -u ${account}`;
  return `$(set +e; { ${candidates}; } 2>/dev/null | grep -vx 0 | head -n 1)`;
}
