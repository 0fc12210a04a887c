import { type Cli, type Command, type Endpoints, type Files, optionOrAnswer } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { momentText } from '../../cli/text.ts';
import { shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { type ClusterId, clusterId, type ServerId } from '../../core/ids.ts';
import type { NodeEvidence, NodeSettings } from '../../core/restate/evidence.ts';
import { type ClusterNode, NODES, type NodesConfiguration } from '../../core/restate/values.ts';
import type { Config, RepositoryConfig } from '../../engines/config/config.ts';
import { type DraftServer, draftConfig, draftRestateConfig } from '../../engines/config/draft.ts';
import { METASTORE_FORMS, parseMetaStore } from '../../engines/config/normalize.ts';
import { nativeOnly, parseConfigText } from '../../engines/config/parse.ts';
import { describeValue } from '../../engines/config/problems.ts';
import { decodeNodes } from '../../engines/restate/format/decode.ts';
import { newestOf } from '../../engines/restate/look.ts';
import { readPrivateKey } from '../../engines/signing.ts';
import type { LogServer } from '../../log/LogServer.ts';
import { listOf } from '../../plans/text.ts';
import type { Repository } from '../../repository/Repository.ts';
import { keyless } from '../../repository/signed/keyless.ts';
import { clustersIn, loadConfig } from '../../repository/snapshots/identity.ts';

/** `init`: writes a configuration from what one server knows, and asks for the rest. Never overwrites a file. */
export const initCommand: Command<Cli & Files & Endpoints> = async (app, _, options) => {
  if (options.oneOf('driver', ['native', 'restate']) === 'restate') return initRestate(app, options);
  if (options.text('fromRepository') !== undefined) return fromRepository(app, options);
  const file = app.absolute(options.text('out') ?? 'vlog-dr.yaml');
  const address = await optionOrAnswer(app, options, {
    name: 'address',
    message: 'Address of any LogServer (http://HOST:PORT):',
  });
  const server = await app.openLogServer(address);
  const status = await server.status();
  const known = new Map<ServerId, DraftServer>([
    [status.serverId, { id: status.serverId, url: address, location: status.location }],
  ]);
  for (const { id, location } of await othersKnownTo(server, status.serverId)) {
    known.set(id, { id, location, url: await urlOf(app, options, id) });
  }
  const answer = await optionOrAnswer(app, options, {
    name: 'metastore',
    message: `MetaStore (${METASTORE_FORMS}):`,
  });
  const metaStore = parseMetaStore(answer);
  if (metaStore === undefined)
    throw usageError(
      `${describeValue(answer)} names no MetaStore: write ${METASTORE_FORMS}. No file was written.`,
    );
  const name =
    options.text('name') ?? (await app.prompter.text({ message: 'Name of the cluster:', flag: '--name' }));
  const repository = options.text('repository');
  const logServers = [...known.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  const text = draftConfig({
    cluster: { name, id: status.clusterId },
    metaStore,
    logServers,
    ...(repository === undefined ? {} : { repository }),
  });
  // What the next command would refuse is not written.
  parseConfigText(text, file);
  await app.writeNewText(file, text);
  app.out.result({ file, cluster: { name, id: status.clusterId }, logServers }, () => {
    return `${file} describes cluster ${name} with ${logServers.length} LogServers.\nNext: \`vlog-dr doctor --config ${shellText([file])}\``;
  });
  return EXIT.done;
};

/** A lost laptop is not a second disaster: `backup` keeps the configuration beside the snapshots. */
async function fromRepository(app: Cli & Files & Endpoints, options: Options): Promise<ExitCode> {
  const file = app.absolute(options.text('out') ?? 'vlog-dr.yaml');
  const repository = keyless(await app.openRepository(await repositoryOf(app, options)));
  const id = await clusterOf(repository, options.text('clusterId'));
  const saved = await loadConfig({ repository, clusterId: id });
  if (saved === undefined)
    throw new DrError('E_CONFIG', {
      message: `${repository.url} keeps no configuration of cluster ${id}. No file was written.`,
      hint: '`vlog-dr init --address URL` asks a LogServer instead. Of a signed repository, give the key (`--repo-key`), and of an encrypted one the identity (`--repo-identity`).',
    });
  const config = nativeOnly(parseConfigText(saved.text, file));
  const { cluster, logServers } = config;
  await confirmAddresses(app, config, repository);
  await app.writeNewText(file, saved.text);
  app.out.result({ file, cluster, logServers }, () => {
    return `${file} is the configuration of cluster ${cluster.name} as of ${momentText(saved.savedAt)}.\nNext: \`vlog-dr doctor --config ${shellText([file])}\``;
  });
  return EXIT.done;
}

/** The next command sends its token there. Whoever may write to an unsigned repository may have chosen where. */
async function confirmAddresses(
  app: Cli & Files & Endpoints,
  { logServers, metaStore }: Config,
  { url, signed }: Repository,
): Promise<void> {
  const addresses = [
    ...logServers.map((server) => `${server.id} ${server.url}`),
    `MetaStore ${placeOf(metaStore)}`,
  ];
  const unsigned = signed ? '' : ' It is unsigned: whoever may write to it can have written them.';
  const message = `These addresses come from ${url}.${unsigned}\n  ${addresses.join('\n  ')}\nAre they the cluster's?`;
  if (app.flags.yes) return app.reporter.text(message.replace(/\n[^\n]*$/, ''));
  if (await app.prompter.confirm({ message, flag: '--yes' })) return;
  throw new DrError('E_CONSENT_MISSING', {
    message: 'The addresses were not confirmed. No file was written, and nothing was sent to them.',
    hint: '`vlog-dr init --address URL` asks a LogServer that you know.',
  });
}

function placeOf(metaStore: Config['metaStore']): string {
  if (metaStore.kind === 'etcd') return metaStore.endpoints.join(', ');
  return metaStore.kind === 'file' ? metaStore.dir : metaStore.url;
}

async function repositoryOf(app: Cli & Files & Endpoints, options: Options): Promise<RepositoryConfig> {
  const endpoint = options.text('repoEndpoint');
  const region = options.text('repoRegion');
  const key = options.text('repoKey');
  const trusted =
    key?.startsWith('ed25519:') === false ? (await readPrivateKey(app.absolute(key))).text : key;
  const identity = options.text('repoIdentity');
  if (identity !== undefined && trusted === undefined)
    throw usageError('An encrypted repository is signed, too: give its key with --repo-key.');
  return {
    ...(trusted && { keys: { trusted: [trusted], ...(identity && { identity: app.absolute(identity) }) } }),
    url: options.required('fromRepository'),
    mode: 'best-effort',
    ...(endpoint === undefined ? {} : { endpoint, pathStyle: true }),
    ...(region === undefined ? {} : { region }),
  };
}

async function clusterOf(repository: Repository, named: string | undefined): Promise<ClusterId> {
  if (named !== undefined) return clusterId(named);
  const [only, ...others] = await clustersIn(repository);
  if (only !== undefined && others.length === 0) return only;
  throw usageError(
    only === undefined
      ? `${repository.url} keeps nothing of any cluster.`
      : `${repository.url} keeps several clusters (${[only, ...others].join(', ')}): name one with --cluster-id.`,
  );
}

/** Every server that a descriptor names: what a configuration must not leave out, or no proof would hold. */
async function othersKnownTo(
  server: LogServer,
  self: ServerId,
): Promise<{ readonly id: ServerId; readonly location: string }[]> {
  const found = new Map<ServerId, string>();
  for await (const line of server.inventory()) {
    if (line.item !== 'loglet') continue;
    const { nodeset, lineage, stores } = line.state.descriptor;
    for (const { serverId } of stores)
      if (!found.has(serverId)) found.set(serverId, 'unknown/unknown/unknown');
    for (const member of [...nodeset, ...lineage.flatMap((entry) => entry.nodeset)]) {
      found.set(member.serverId, member.location);
    }
  }
  found.delete(self);
  return [...found].map(([id, location]) => ({ id, location }));
}

async function urlOf(app: Cli & Files & Endpoints, options: Options, id: ServerId): Promise<string> {
  const prefix = `${id}=`;
  const named = options.texts('server').find((text) => text.startsWith(prefix));
  if (named !== undefined) return named.slice(prefix.length);
  return await app.prompter.text({ message: `Address of LogServer ${id}:`, flag: `--server ${id}=URL` });
}

/** `init --driver restate`: everything is asked of one node; only the repository is for people to say. */
async function initRestate(app: Cli & Files & Endpoints, options: Options): Promise<ExitCode> {
  const file = app.absolute(options.text('out') ?? 'vlog-dr.yaml');
  const message = 'Fabric address of any node (http://HOST:5122):';
  const address = await optionOrAnswer(app, options, { name: 'address', message });
  const cluster = await app.openRestate(address);
  const looks = await cluster.look();
  const { name, nodes } = whoseIs(address, looks);
  const wanted = options.text('name') ?? name;
  if (wanted !== name) throw usageError(`The cluster at ${address} calls itself ${name}: leave --name out.`);
  const settings = await cluster.settings();
  const stated = options.texts('etcd');
  // Every address that any node lists: one of them that is down is enough to end a node that starts.
  const etcd = stated.length > 0 ? stated : [...new Set(settings.flatMap((node) => node.etcd))];
  const keepsMetadata = looks.some(
    ({ answer }) => answer.kind === 'answered' && answer.ident.roles.includes('metadata-server'),
  );
  const told =
    settings.find(({ store }) => store !== undefined)?.store ?? (keepsMetadata ? 'builtin' : 'etcd');
  const kind = etcd.length > 0 ? 'etcd' : told;
  const ask = () =>
    optionOrAnswer(app, options, {
      name: 'etcd',
      message: 'No node keeps metadata. Address of its etcd (http://HOST:2379):',
    });
  const repository = options.text('repository');
  const text = draftRestateConfig({
    name,
    ...(nodes === undefined ? {} : { fingerprint: nodes.fingerprint }),
    addresses: looks.map((look) => look.address),
    nodes: (nodes?.nodes ?? []).map((node) => ({
      name: node.name,
      address: node.address.replace(/\/+$/, ''),
      ...dataDirOf(node, settings),
    })),
    metaStore: kind === 'etcd' ? { kind, endpoints: etcd.length > 0 ? etcd : [await ask()] } : { kind },
    ...(repository === undefined ? {} : { repository }),
  });
  // What the next command would refuse is not written.
  parseConfigText(text, file);
  await app.writeNewText(file, text);
  const found = { id: nodes?.fingerprint.toString() ?? '', name };
  const logServers = (nodes?.nodes ?? []).map((node) => ({
    id: `N${node.id}`,
    url: node.address,
    location: node.location,
  }));
  app.out.result({ file, cluster: found, logServers }, () =>
    listOf(
      `${file} describes Restate cluster ${name} with ${logServers.length} nodes.`,
      nodes === undefined && 'No node knows its cluster any more: see docs/operations/restate.md.',
      `Next: \`vlog-dr doctor --config ${shellText([file])}\``,
    ).join('\n'),
  );
  return EXIT.done;
}

/** A node's directory is in its `base-dir`, by its name. */
function dataDirOf({ id, name }: ClusterNode, settings: readonly NodeSettings[]): { dataDir?: string } {
  const baseDir = settings.find(({ nodeId }) => nodeId === id)?.baseDir;
  return baseDir === undefined ? {} : { dataDir: `${baseDir.replace(/\/+$/, '')}/${name}` };
}

/** Also of nodes that have not joined: they know the name that they are configured with. */
function whoseIs(
  address: string,
  looks: readonly NodeEvidence[],
): { readonly name: string; readonly nodes?: NodesConfiguration } {
  const answers = looks.flatMap(({ answer }) => (answer.kind === 'answered' ? [answer] : []));
  const [first] = answers;
  if (first === undefined) {
    const reason = looks
      .flatMap(({ answer }) => (answer.kind === 'silent' ? [answer.reason] : []))
      .join('; ');
    throw new DrError('E_UNREACHABLE', {
      message: `No Restate node answers at ${address}: ${reason}. No file was written.`,
      hint: 'Give the fabric address of a node (port 5122 unless it is configured otherwise), not that of its admin API.',
    });
  }
  const register = newestOf(answers.map(({ caches }) => caches)).get(NODES);
  const decoded = register && decodeNodes(register.bytes);
  return { name: first.ident.clusterName, ...(decoded?.ok === true ? { nodes: decoded.value } : {}) };
}
