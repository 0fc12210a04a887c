import type { NodeEvidence, NodeSettings } from '../../../core/restate/evidence.ts';
import { type ClusterNode, NODES } from '../../../core/restate/values.ts';
import { decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { mergeNewest } from '../registers/cached.ts';

/**
 * A node's data directory is the subdirectory of its `base-dir` that has the node's name. If `base-dir` is
 * unset or relative, only the path of the node's unix socket shows where that is.
 */
export function dataDirOf(
  { id, name }: ClusterNode,
  settings: readonly NodeSettings[],
  observed: readonly NodeEvidence[],
): { dataDir?: string } {
  const baseDir = settings.find(({ nodeId }) => nodeId === id)?.baseDir;
  if (baseDir?.startsWith('/')) return { dataDir: `${baseDir.replace(/\/+$/, '')}/${name}` };
  const [socket = ''] = observed.flatMap(({ answer }) =>
    answer.kind === 'answered' && answer.ident.node?.id === id ? (answer.ident.fabricSocket ?? []) : [],
  );
  const directory = socket.slice(0, socket.lastIndexOf('/'));
  return directory.startsWith('/') && directory.endsWith(`/${name}`) ? { dataDir: directory } : {};
}

export function splitAnswers(observed: readonly NodeEvidence[]) {
  const all = observed.map(({ answer }) => answer);
  const answers = all.filter((answer) => answer.kind === 'answered');
  return {
    answers,
    silent: all.filter((answer) => answer.kind === 'silent'),
    /** The newest nodes configuration that any node has cached. */
    nodes: decodedOrUndefined(mergeNewest(answers.map(({ caches }) => caches)).get(NODES), decodeNodes),
  };
}
