import { type Cli, type Files, optionOrAnswer } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { RestateConfig } from '../../config/config.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import { ADDRESS_FORMS, isDialable, normalAddress } from '../../config/restateAddresses.ts';
import type { RestateConfigInput } from '../../config/schema/restate.ts';
import { nextCommand, shellText } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import type { NodeEvidence, NodeIdent, NodeSettings } from '../../core/restate/evidence.ts';
import { type NodesConfiguration, toServerId } from '../../core/restate/values.ts';
import { listOf, plural } from '../../core/text.ts';
import type { RestateCluster } from '../../engines/restate/cluster.ts';
import { dataDirOf, splitAnswers } from '../../engines/restate/observe/discovery.ts';
import { cachedNodes } from '../../engines/restate/observe/identity.ts';
import type { App } from '../shared/app.ts';
import { writeConfig } from './write.ts';

/**
 * `init --driver restate`: discovers the configuration through one node. Only the repository has to come from
 * the operator.
 */
export async function initRestate(app: App, options: Options<'init'>): Promise<ExitCode> {
  const message = 'Fabric address of any node (http://HOST:5122):';
  const address = parseAddress(await optionOrAnswer(app, options, { name: 'address', message }), '--address');
  const tls = readTlsFiles(app, options);
  const { cluster, observed, dial } = await discoverRoutes(app, address, { dial: parseRoutes(options), tls });
  const replies = splitAnswers(observed);
  const { answers, nodes } = replies;
  // A node that has not joined knows its configured cluster name too.
  const name = answers[0]?.ident.clusterName;
  if (name === undefined)
    throw new DrError('E_UNREACHABLE', {
      message:
        `No Restate node answers at ${address}: ${replies.silent.map(({ reason }) => reason).join('; ')}. ` +
        'No file was written.',
      hint: replies.silent.some(({ accessFailure }) => accessFailure !== undefined)
        ? 'The server refused the connection. Check --ca-file, --cert-file and --key-file.'
        : 'Use the fabric address of a node (port 5122 by default), not the address of its admin API.',
    });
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
  const written = await writeConfig(app, options, text);
  const { file } = written;
  const found = { id: nodes?.fingerprint.toString() ?? '', name };
  const logServers = listNodes(nodes);
  app.out.result({ ...written, cluster: found, logServers }, () =>
    listOf(
      `${file} describes Restate cluster ${name} with ${plural(logServers.length, 'node')}.`,
      nodes === undefined && "No node has the cluster's configuration: see docs/restate/recovery.md.",
      `Next: \`vlog-dr doctor --config ${shellText([file])}\``,
    ).join('\n'),
  );
  return EXIT.done;
}

/**
 * `init --kubernetes`: discovers a Restate cluster's pods and volumes, and queries its nodes through
 * port-forwards.
 */
export async function initKubernetes(app: App, options: Options<'init'>): Promise<ExitCode> {
  const [, namespace, statefulSet] =
    /^([a-z0-9][a-z0-9-]*)(?:\/([a-z0-9.-]+))?$/.exec(options.text('kubernetes') ?? '') ?? [];
  if (namespace === undefined) throw usageError('--kubernetes expects NAMESPACE or NAMESPACE/STATEFULSET.');
  const request = { namespace, ...omitUndefined({ statefulSet, context: options.text('kubeContext') }) };
  const { cluster, discovery } = await app.openKubernetes(request);
  const found = splitAnswers(await cluster.observe());
  const { answers, nodes: listed } = found;
  const name = requireOneCluster(namespace, found);
  if ((options.text('name') ?? name) !== name) throw usageError(`The cluster is named ${name}. Omit --name.`);
  const nodes = await discovery.locate(listed?.nodes ?? []);
  const text = draftRestateConfig({
    name,
    addresses: nodes.map(({ address }) => address),
    nodes,
    metaStore: await findMetaStore(app, options, answers, await cluster.settings()),
    processControl: {
      kind: 'kubernetes',
      namespace,
      ...omitUndefined({ context: discovery.context }),
      automatic: true,
      portForward: true,
    },
    ...omitUndefined({ fingerprint: listed?.fingerprint, repository: options.text('repository') }),
  });
  const written = await writeConfig(app, options, text);
  const { file } = written;
  app.out.result(
    {
      ...written,
      cluster: { id: listed?.fingerprint.toString() ?? '', name },
      logServers: listNodes(listed),
    },
    () =>
      `${file} describes Restate cluster ${name} with ${plural(nodes.length, 'pod')} ` +
      `in namespace ${namespace}.`,
    nextCommand('doctor', '--config', file),
  );
  return EXIT.done;
}

function requireOneCluster(namespace: string, { answers, silent }: ReturnType<typeof splitAnswers>): string {
  const [name, ...others] = new Set(answers.map(({ ident }) => ident.clusterName));
  if (name === undefined)
    throw new DrError('E_UNREACHABLE', {
      message:
        `No Restate pod in namespace ${namespace} answers: ` +
        `${[...new Set(silent.map(({ reason }) => reason))].join('; ')}. No file was written.`,
      hint: `Check the pods with \`kubectl -n ${shellText([namespace])} get pods\`.`,
    });
  if (others.length === 0) return name;
  throw usageError(
    `Namespace ${namespace} runs several Restate clusters (${[name, ...others].join(', ')}). ` +
      `Choose one with --kubernetes ${shellText([namespace])}/STATEFULSET.`,
  );
}

type Route = Required<Pick<RestateConfig, 'dial' | 'tls'>>;

/** Accepts `host:port` as an `http` address. The error omits the text, which could contain a password. */
export function parseAddress(text: string, flag: string): string {
  const address = normalAddress(/^(unix:|\w+:\/\/)/.test(text) ? text : `http://${text}`);
  if (isDialable(address)) return address;
  throw usageError(`${flag} takes ${ADDRESS_FORMS}.`);
}

export function parseRoutes(options: Options<'init'>): Route['dial'] {
  return Object.fromEntries(
    options.texts('dial').map((text) => {
      const [, advertised, dialled] = /^([^=]+)=(.+)$/.exec(text) ?? [];
      if (advertised === undefined || dialled === undefined) throw usageError('--dial takes ADVERTISED=URL.');
      return [parseAddress(advertised, '--dial'), parseAddress(dialled, '--dial')];
    }),
  );
}

export function readTlsFiles(app: Files, options: Options<'init'>): Route['tls'] {
  if ((options.text('certFile') === undefined) !== (options.text('keyFile') === undefined))
    throw usageError('--cert-file and --key-file must be given together.');
  return Object.fromEntries(
    (['caFile', 'certFile', 'keyFile'] as const).flatMap((name) =>
      options.texts(name).map((file) => [name, app.absolute(file)]),
    ),
  );
}

/**
 * Observes the cluster. If the node at `address` advertises another address, connections to the advertised
 * address are routed to `address`.
 */
export async function discoverRoutes(
  app: App,
  address: string,
  route: Route,
): Promise<{ cluster: RestateCluster; observed: readonly NodeEvidence[]; dial: Route['dial'] }> {
  const first = await (await app.openRestate(address, route)).observeNode(address);
  const id = first.answer.kind === 'answered' ? first.answer.ident.node?.id : undefined;
  const listed = normalAddress(cachedNodes(first)?.nodes.find((node) => node.id === id)?.address ?? address);
  const advertised = isDialable(listed) ? listed : address;
  const dial =
    advertised === address ? route.dial : { [advertised]: route.dial[address] ?? address, ...route.dial };
  const cluster = await app.openRestate(advertised, { ...route, dial });
  return { cluster, observed: await cluster.observe(), dial };
}

async function findMetaStore(
  app: Cli,
  options: Options<'init'>,
  answers: readonly { readonly ident: NodeIdent }[],
  settings: readonly NodeSettings[],
): Promise<RestateConfigInput['metaStore']> {
  if (settings.some(({ isInDynamoDb }) => isInDynamoDb))
    throw usageError('The nodes keep their metadata in DynamoDB, which vlog-dr does not support.');
  const stated = options.list('etcd');
  // Collect every etcd address that any node lists, because a starting node can exit if just one of them is
  // down.
  const endpoints = stated.length > 0 ? stated : [...new Set(settings.flatMap(({ etcd }) => etcd))];
  if (endpoints.length > 0) return { kind: 'etcd', endpoints };
  const isBuiltIn = answers.some(({ ident }) => ident.roles.includes('metadata-server'));
  const kind = settings.find(({ store }) => store !== undefined)?.store ?? (isBuiltIn ? 'builtin' : 'etcd');
  if (kind !== 'etcd') return { kind };
  const message = "No node stores the metadata. Address of the cluster's etcd (http://HOST:2379):";
  return { kind, endpoints: [await optionOrAnswer(app, options, { name: 'etcd', message })] };
}

/** The nodes as `init --json` lists them. */
export function listNodes(configuration: NodesConfiguration | undefined) {
  return (configuration?.nodes ?? []).map(({ id, address, location }) => ({
    id: toServerId(id),
    url: address,
    location,
  }));
}
