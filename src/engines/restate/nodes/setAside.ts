import { scriptText } from '../../../core/commandLine.ts';
import { LOG_STORE, METADATA_DIRECTORY, PARTITION_STORE_PATTERNS } from './dataLayout.ts';

/**
 * The shell commands that move a node's data aside, whether vlog-dr runs them or prints them. Each is one line
 * that runs in the node's directory. They only rename, and never to a name that exists, so no data is deleted.
 */

export interface Move {
  readonly runId: string;
  /**
   * What happens to data that the node has written since this run last moved its data. vlog-dr stops the node
   * first, so it moves that data too. A printed command must leave it, because the operator may paste the
   * command again while the recovered node is running.
   */
  readonly newData: 'move' | 'leave';
}

/**
 * Shell commands for the node's directory that rename the files of a separate write-ahead log to
 * `NAME.$run.old`. RocksDB refuses to create a database next to such files. The log's location is recorded
 * only in the log-store, so they must run before that is moved. A directory with a `CURRENT` file is a
 * database of its own, such as the original of a copied node.
 */
const SET_WAL_ASIDE = [
  `options=$(ls ${LOG_STORE} 2>/dev/null | grep "^OPTIONS-[0-9]*$" | sort -t- -k2 -n | tail -n 1)`,
  `wal=$([ -z "$options" ] || sed -n "s|^ *wal_dir=/|/|p" "${LOG_STORE}/$options")`,
  '[ -z "$wal" ] || [ -e "$wal/CURRENT" ] || for f in "$wal"/[0-9]*.log; do old=$f.$run.old; ' +
    'while [ -e "$old" ]; do old=$old.old; done; [ ! -e "$f" ] || mv "$f" "$old" || exit; done',
  '[ ! -d "$wal" ] || sync "$wal" 2>/dev/null || sync',
].join('; ');

export function moveMetadata(move: Move): string {
  return renameToOld(METADATA_DIRECTORY, move);
}

export function movePartitions(move: Move): string {
  return forEachEntry(PARTITION_STORE_PATTERNS, renameToOld('"$d"', move));
}

/** Moves everything into `data.RUN.old`. An interrupted move continues where it stopped. */
export function moveAllData(runId: string): string {
  const directory = scriptText([`data.${runId}.old`]);
  const renameInPlace = renameToOld('"./$d"', { runId, newData: 'move' });
  const moveEntry =
    '[ -e "$d" ] || [ -L "$d" ] || continue; ' +
    `if [ -e ${directory}/"$d" ]; then ${renameInPlace}; ` +
    `else mkdir -p ${directory} && mv "./$d" ${directory}/; fi`;
  return [`run=${scriptText([runId])}`, SET_WAL_ASIDE, forEachEntry('* .[!.]*', moveEntry)].join('; ');
}

/** The form for an operator, which leaves a separate write-ahead log. `mkdir` fails if the command is pasted again. */
export function moveAllDataPlainly(runId: string): string {
  return movePlainly("! -name '*.old' ! -name lost+found", `data.${runId}.old`);
}

/** Runs in the directory of a separate write-ahead log. */
export function moveWalPlainly(runId: string): string {
  return movePlainly("-name '[0-9]*.log'", `wal.${runId}.old`);
}

function movePlainly(condition: string, target: string): string {
  const aside = scriptText([target]);
  return `mkdir ${aside} && find . -mindepth 1 -maxdepth 1 ${condition} -exec mv {} ${aside} ';'`;
}

/** Runs `command` with each match in `$d`, except those that are already set aside. Exits if it fails. */
function forEachEntry(patterns: string, command: string): string {
  return `for d in ${patterns}; do case "$d" in *.old|lost+found) ;; *) ${command} || exit;; esac; done`;
}

/** Renames `path`, which is a shell word, to `PATH.RUN.old`. Further moves use `PATH.RUN.2.old`, and so on. */
function renameToOld(path: string, { runId, newData }: Move): string {
  const stem = `${path}.${scriptText([runId])}`;
  if (newData === 'leave') return `[ ! -e ${path} ] || [ -e ${stem}.old ] || mv ${path} ${stem}.old`;
  const findFreeName = `old=${stem}.old; n=1; while [ -e "$old" ]; do n=$((n + 1)); old=${stem}.$n.old; done`;
  return `${findFreeName}; [ ! -e ${path} ] || mv ${path} "$old"`;
}
