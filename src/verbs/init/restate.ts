import { type Cli, type Endpoints, type Files, optionOrAnswer } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import { shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import type { NodeEvidence, NodeSettings } from '../../core/restate/evidence.ts';
import { type ClusterNode, NODES, type NodesConfiguration } from '../../core/restate/values.ts';
import { listOf } from '../../core/text.ts';
import { decodedOrUndefined, decodeNodes } from '../../engines/restate/format/decode.ts';
import { mergeNewest } from '../../engines/restate/observe/observeLogs.ts';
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
  const { name, nodes } = findOwner(address, observed);
  const wanted = options.text('name') ?? name;
  if (wanted !== name) throw usageError(`The cluster at ${address} is named ${name}. Omit --name.`);
  const settings = await cluster.settings();
  const stated = options.texts('etcd');
  // Collect every etcd address that any node lists, because a starting node can exit if just one of them is down.
  const etcd = stated.length > 0 ? stated : [...new Set(settings.flatMap((node) => node.etcd))];
  const keepsMetadata = observed.some(
    ({ answer }) => answer.kind === 'answered' && answer.ident.roles.includes('metadata-server'),
  );
  const told =
    settings.find(({ store }) => store !== undefined)?.store ?? (keepsMetadata ? 'builtin' : 'etcd');
  const kind = etcd.length > 0 ? 'etcd' : told;
  const ask = () =>
    optionOrAnswer(app, options, {
      name: 'etcd',
      message: "No node stores the metadata. Address of the cluster's etcd (http://HOST:2379):",
    });
  const repository = options.text('repository');
  const text = draftRestateConfig({
    name,
    ...(nodes === undefined ? {} : { fingerprint: nodes.fingerprint }),
    addresses: observed.flatMap(({ address, answer }) => (answer.kind === 'answered' ? address : [])),
    access: { ...(Object.keys(dial).length > 0 && { dial }), ...tls },
    nodes: (nodes?.nodes ?? []).map((node) => ({
      name: node.name,
      address: node.address.replace(/\/+$/, ''),
      ...dataDirOf(node, settings, observed),
    })),
    metaStore: kind === 'etcd' ? { kind, endpoints: etcd.length > 0 ? etcd : [await ask()] } : { kind },
    ...(repository === undefined ? {} : { repository }),
  });
  const file = await writeConfig(app, options, text);
  const found = { id: nodes?.fingerprint.toString() ?? '', name };
  const logServers = (nodes?.nodes ?? []).map((node) => ({
    id: `N${node.id}`,
    url: node.address,
    location: node.location,
  }));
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

/**
 * Finds the cluster's name. This also works with nodes that have not joined, because they know their configured cluster
 * name.
 */
function findOwner(
  address: string,
  observed: readonly NodeEvidence[],
): { readonly name: string; readonly nodes?: NodesConfiguration } {
  const answers = observed.flatMap(({ answer }) => (answer.kind === 'answered' ? [answer] : []));
  const [first] = answers;
  if (first === undefined) {
    const reason = observed
      .flatMap(({ answer }) => (answer.kind === 'silent' ? [answer.reason] : []))
      .join('; ');
    throw new DrError('E_UNREACHABLE', {
      message: `No Restate node answers at ${address}: ${reason}. No file was written.`,
      hint: observed.some(({ answer }) => answer.kind === 'silent' && answer.accessFailure !== undefined)
        ? 'The server refused the connection. Check --ca-file, --cert-file and --key-file.'
        : 'Use the fabric address of a node (port 5122 by default), not the address of its admin API.',
    });
  }
  const nodes = decodedOrUndefined(mergeNewest(answers.map(({ caches }) => caches)).get(NODES), decodeNodes);
  return { name: first.ident.clusterName, ...(nodes && { nodes }) };
}
