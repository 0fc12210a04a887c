import { stringify } from 'yaml';
import type { parseMetaStore } from './normalize.ts';
import type { ClusterConfigInput } from './schema/native.ts';
import type { RepositoryConfigInput } from './schema/repository.ts';
import type { RestateConfigInput } from './schema/restate.ts';

export type DraftServer = ClusterConfigInput['logServers'][number];

/** The files with which a client authenticates itself and verifies the servers. */
export type DraftCredentials = Pick<ClusterConfigInput, 'tokenFile' | 'caFile'>;

const DEFAULTS = `# durability: all           # majority, count:2, spread:zone=2,copies=3, any-of:a+b,a+c
# nodesetSize: 5            # the number of servers of each loglet
# minNodesetSize: 3         # the smallest number of servers that a new loglet may have
# minZones: 0
# timeouts: {requestMs: 5000, appendMs: 15000, suspectMs: 3000}
`;

/** The repository comes last in a draft, so that the lines of `draftKeys` can be appended to the file. */
function draftRepository(url: string | undefined): string {
  return url === undefined ? '' : stringify({ repository: { url } });
}

/**
 * Lines for the `repository:` section. With `isNew`, they include the `keys:` line; otherwise they continue
 * that section.
 */
export function draftKeys(
  keys: Partial<NonNullable<RepositoryConfigInput['keys']>>,
  { isNew }: { readonly isNew: boolean },
): string[] {
  const lines = stringify({ repository: { keys } }, { lineWidth: 0 }).trimEnd().split('\n');
  return lines.slice(isNew ? 1 : 2);
}

/** The `metaStore` section for a parsed address. */
export function draftMetaStore(found: NonNullable<ReturnType<typeof parseMetaStore>>): object {
  if ('endpoints' in found) return { kind: 'etcd', ...found };
  if ('ensemble' in found) return { kind: 'zookeeper', url: found.ensemble };
  return { kind: 'file', ...('url' in found ? { endpoints: [found.url] } : found) };
}

/** The text of a new configuration. It lists the main defaults as comments. */
export function draftConfig(draft: {
  readonly cluster: { readonly name: string; readonly id: string };
  readonly metaStore: NonNullable<ReturnType<typeof parseMetaStore>>;
  readonly logServers: readonly DraftServer[];
  readonly repository?: string | undefined;
  readonly credentials?: DraftCredentials;
}): string {
  const { cluster, logServers, repository, credentials = {} } = draft;
  const metaStore = draftMetaStore(draft.metaStore);
  const tokenHint =
    credentials.tokenFile === undefined
      ? '# tokenFile: token.txt      # secrets are never written here\n'
      : '';
  return (
    stringify({ cluster, metaStore, logServers, ...credentials }) +
    DEFAULTS +
    tokenHint +
    draftRepository(repository)
  );
}

/** The text of a new configuration for a Restate cluster. It lists the missing settings as comments. */
export function draftRestateConfig(draft: {
  readonly name: string;
  readonly fingerprint?: bigint;
  readonly addresses: readonly string[];
  readonly access?: Pick<RestateConfigInput, 'dial' | 'caFile' | 'certFile' | 'keyFile'>;
  readonly nodes: readonly { readonly name: string; readonly address: string; readonly dataDir?: string }[];
  readonly metaStore: RestateConfigInput['metaStore'];
  readonly processControl?: RestateConfigInput['processControl'];
  readonly repository?: string;
}): string {
  const { name, fingerprint, addresses, nodes, metaStore, repository } = draft;
  const body = {
    driver: 'restate',
    cluster: { name, ...(fingerprint === undefined ? {} : { fingerprint: fingerprint.toString() }) },
    addresses,
    ...draft.access,
    metaStore,
    ...(nodes.length === 0 ? {} : { nodes }),
    processControl: draft.processControl,
    ...(repository === undefined ? {} : { repository: { url: repository } }),
  };
  const hint =
    repository === undefined
      ? '# repository: {url: s3://bucket/prefix}   # without it, deployments cannot be recovered\n'
      : '';
  const places = nodes.every(({ dataDir }) => dataDir !== undefined)
    ? ''
    : '# nodes: [{name: n1, address: http://host:5122, dataDir: /var/lib/restate/n1}]   # dataDir: ' +
      'lets plans print the commands for each host\n';
  return `${stringify(body)}${hint}${places}# timeouts: {requestMs: 5000}
# caFile: ca.pem            # with https addresses; certFile and keyFile where nodes want to see one
`;
}
