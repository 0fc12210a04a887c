import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, posix } from 'node:path';
import { scriptText } from '../../../core/commandLine.ts';
import { PortError, refusal } from '../../../core/errors.ts';
import type { OfflineMarker } from '../../../core/restate/evidence.ts';
import { makeDirectory, replaceFile } from '../../../system/durableFile.ts';
import {
  CLUSTER_MARK,
  LOG_STORE,
  METADATA_DIRECTORY,
  ownDirectory,
  PARTITION_STORE_PATTERNS,
} from './dataLayout.ts';
import { readMarker } from './marker.ts';
import { moveAllData, moveMetadata, movePartitions } from './setAside.ts';

/**
 * The POSIX shell scripts that read and change a node's directory on this machine or another. Names and paths
 * enter them only as quoted words.
 */

export type RunScript = (script: string) => Promise<string>;

export interface RemoteDirectory {
  /** Restate's `base-dir`, or the node's own directory in it. */
  readonly dataDir: string;
  readonly name: string;
}

const FUNCTIONS = `
is_node() { [ -e "$1/${CLUSTER_MARK}" ] || [ -e "$1/${LOG_STORE}" ]; }
enter() { if is_node "$given"; then cd "$given"; else cd "$own"; fi; }
flush() { sync . "$@" 2>/dev/null || sync; }`;

const DONE = 'vlog-dr done';

/** Runs a script, and requires its last line, so that a hook that never ran it cannot report success. */
async function runIn(
  run: RunScript,
  { dataDir, name }: RemoteDirectory,
  body: string,
  runId = '',
): Promise<string> {
  // The prefix keeps a leading dash from being read as an option.
  const path = (text: string) => scriptText([posix.isAbsolute(text) ? text : `./${text}`]);
  const variables = `given=${path(dataDir)} own=${path(ownDirectory(dataDir, name))} run=${scriptText([runId])}`;
  const output = await run(`set -e; ${variables}${FUNCTIONS}\n${body}\necho '${DONE}'`);
  if (output.trimEnd().endsWith(DONE)) return output;
  throw new PortError('outcomeUnknown', { subject: 'sh', message: 'the script did not run to its end' });
}

/** Returns the new location. A node that uses etcd has no such directory, and nothing is moved. */
export async function setMetadataAside(
  run: RunScript,
  node: RemoteDirectory,
  runId: string,
): Promise<string> {
  const body = `enter; ${moveMetadata({ runId, newData: 'move' })}; flush`;
  await runIn(run, node, body, runId);
  return posix.join(ownDirectory(node.dataDir, node.name), `${METADATA_DIRECTORY}.${runId}.old`);
}

export async function setPartitionsAside(
  run: RunScript,
  node: RemoteDirectory,
  runId: string,
): Promise<void> {
  const body = `enter; ${movePartitions({ runId, newData: 'move' })}; flush`;
  await runIn(run, node, body, runId);
}

/**
 * A replaced disk has no directory yet, and nothing is moved. An interrupted move continues where it stopped.
 */
export async function setDataAside(run: RunScript, node: RemoteDirectory, runId: string): Promise<void> {
  const body = `if is_node "$given" || [ -e "$own" ]; then
  enter
  ${moveAllData(runId)}
  [ ! -d "data.$run.old" ] || flush "data.$run.old"
fi`;
  await runIn(run, node, body, runId);
}

/** Throws unless the node's directory exists and may be changed. */
export async function checkDirectory(run: RunScript, node: RemoteDirectory): Promise<void> {
  const body = `enter
is_node . || { echo "$PWD is not the directory of a Restate node" >&2; exit 1; }
[ -w . ] || { echo "$PWD is not writable" >&2; exit 1; }`;
  await runIn(run, node, body);
}

/**
 * Prints the few parts of a directory that identify the node, each as a line with its path and then Base64.
 * The node's id is the first record of a write-ahead log, or is near the end of a table file, next to its key
 * in the index.
 */
const EXCERPTS = `emit() { echo "file $1"; base64; }
options() { echo "$1/$(ls "$1" 2>/dev/null | grep '^OPTIONS-[0-9]*$' | sort -t- -k2 -n | tail -n 1)"; }
heads() { for f in "$1"/[0-9]*.log; do [ ! -f "$f" ] || head -c 4096 "$f" | emit "$2/\${f##*/}"; done; }
for d in "$given" "$own"; do
  if [ -d "$d" ] && [ ! -x "$d" ]; then echo "$d is not accessible" >&2; exit 1; fi
done
if is_node "$given" || is_node "$own"; then
  enter
  echo "node \${PWD##*/}"
  [ ! -e ${CLUSTER_MARK} ] || emit ${CLUSTER_MARK} <${CLUSTER_MARK}
  heads ${LOG_STORE} ${LOG_STORE}
  for f in ${LOG_STORE}/[0-9]*.sst; do
    if tail -c 262144 "$f" 2>/dev/null | grep -q torage-marker; then tail -c 1048576 "$f" | emit "$f"; fi
  done
  wal=$(sed -n 's/^ *wal_dir=//p' "$(options ${LOG_STORE})" 2>/dev/null) || wal=
  case "$wal" in */"\${PWD##*/}"/${LOG_STORE}) ;; /*) heads "$wal" wal ;; esac
  for d in ${PARTITION_STORE_PATTERNS}; do
    case "$d" in *.old) continue ;; esac
    [ -d "$d" ] || continue
    f=$(options "$d")
    if [ -f "$f" ]; then grep '^.CFOptions' "$f" | emit "$d/OPTIONS-1"; else emit "$d/empty" </dev/null; fi
  done
fi`;

/** The other machine chooses these paths, so they must not be able to leave the temporary directory. */
const EXCERPT = /^file (\.cluster-marker|[\w-]+\/\w[\w.-]*)\n((?:[A-Za-z0-9+/=]+\n)*)/gm;

/**
 * Reads which node and cluster a directory on another machine belongs to. Throws `E_USAGE` if it holds no
 * node.
 */
export async function readRemoteMarker(run: RunScript, node: RemoteDirectory): Promise<OfflineMarker> {
  const output = await runIn(run, node, EXCERPTS);
  const nodeName = /^node (.*)$/m.exec(output)?.[1];
  if (nodeName === undefined)
    throw refusal('E_USAGE', {
      message: `${node.dataDir} on ${node.name} is not the data directory of a Restate node.`,
      hint: `Check the \`dataDir\` of ${node.name} in the configuration.`,
    });
  const copy = await mkdtemp(join(tmpdir(), 'vlog-dr-marker-'));
  const write = async (path: string, content: string | Buffer) => {
    await makeDirectory(dirname(join(copy, path)));
    await replaceFile(join(copy, path), content);
  };
  try {
    for (const [, path = '', content = ''] of output.matchAll(EXCERPT))
      await write(path, Buffer.from(content, 'base64'));
    await write(`${LOG_STORE}/OPTIONS-1`, `wal_dir=${join(copy, 'wal')}\n`);
    return { ...(await readMarker(copy)), nodeName };
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}
