import { type Cli, type Endpoints, type Files, optionOrAnswer } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import { shellText } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import type { NodeEvidence, NodeSettings } from '../../core/restate/evidence.ts';
import type { ClusterNode } from '../../core/restate/values.ts';
import { listOf } from '../../core/text.ts';
import { findMetaStore, listNodes, splitAnswers } from './restateNodes.ts';
import { discoverRoutes, parseAddress, parseRoutes, readTlsFiles } from './restateRoutes.ts';
import { writeConfig } from './write.ts';

/**
 * `init --driver restate`: discovers the configuration through one node. Only the repository has to come from the
 * operator.
 */
export async function initRestate(app: Cli & Files & Endpoints, options: Options<'init'>): Promise<ExitCode> {
  const message = 'Fabric address of any node (http://HOST:5122):';
  const address = parseAddress(await optionOrAnswer(app, options, { name: 'address', message }), '--address');
  const tls = readTlsFiles(app, options);
  const { cluster, observed, dial } = await discoverRoutes(app, address, { dial: parseRoutes(options), tls });
  const replies = splitAnswers(observed);
  const { answers, nodes } = replies;
  // A node that has not joined knows its configured cluster name too.
  const name = answers[0]?.ident.clusterName;
  if (name === undefined) throw noNodeAnswers(address, replies);
  const wanted = options.text('name') ?? name;
  if (wanted !== name) throw usageError(`The cluster at ${address} is named ${name}. Omit --name.`);
  const settings = await cluster.settings();
  const text = draftRestateConfig({
    name,
    addresses: observed.flatMap(({ address, answer }) => (answer.kind === 'answered' ? address : [])),
    access: { ...(Object.keys(dial).length > 0 && { dial }), ...tls },
    nodes: (nodes?.nodes ?? []).map((node) => ({
      name: node.name,
      address: node.address.replace(/\/+$/, ''),
      ...dataDirOf(node, settings, observed),
    })),
    metaStore: await findMetaStore(app, options, answers, settings),
    ...omitUndefined({ fingerprint: nodes?.fingerprint, repository: options.text('repository') }),
  });
  const file = await writeConfig(app, options, text);
  const found = { id: nodes?.fingerprint.toString() ?? '', name };
  const logServers = listNodes(nodes);
  app.out.result({ file, cluster: found, logServers }, () =>
    listOf(
      `${file} describes Restate cluster ${name} with ${logServers.length} nodes.`,
      nodes === undefined && "No node has the cluster's configuration: see docs/operations/restate.md.",
      `Next: \`vlog-dr doctor --config ${shellText([file])}\``,
    ).join('\n'),
  );
  return EXIT.done;
}

/**
 * A node's data directory is the subdirectory of its `base-dir` that has the node's name. If `base-dir` is unset or
 * relative, only the path of the node's unix socket shows where that is.
 */
function dataDirOf(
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

function noNodeAnswers(address: string, { silent }: ReturnType<typeof splitAnswers>): DrError {
  return new DrError('E_UNREACHABLE', {
    message: `No Restate node answers at ${address}: ${silent.map(({ reason }) => reason).join('; ')}. No file was written.`,
    hint: silent.some(({ accessFailure }) => accessFailure !== undefined)
      ? 'The server refused the connection. Check --ca-file, --cert-file and --key-file.'
      : 'Use the fabric address of a node (port 5122 by default), not the address of its admin API.',
  });
}
