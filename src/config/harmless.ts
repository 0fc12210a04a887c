import { parseYaml } from './yaml.ts';

// Decides which settings may be taken from a file that anyone could have written. This is an allow-list, so a
// new setting needs the operator's review until it is added here. A setting belongs here only if it cannot
// make vlog-dr run a program, read a credential, or choose where the credentials of an object store go.

/** The values that the operator supplied, which therefore need no review. */
export interface OperatorValues {
  readonly repositoryUrl: string;
  /** The addresses of object stores. */
  readonly endpoints: readonly string[];
  /** Directories on this machine, as the configuration spells them. */
  readonly directories: readonly string[];
}

export interface Setting {
  /** A dotted path, such as `nodes[0].configFile`. */
  readonly path: string;
  readonly value: unknown;
}

type Check = (value: unknown, given: OperatorValues) => boolean;

const always: Check = () => true;
const isOff: Check = (value) => value === false;
const matches =
  (pattern: RegExp): Check =>
  (value) =>
    typeof value === 'string' && pattern.test(value);

/** Every request to an endpoint carries this machine's credentials for the object store. */
const isGivenEndpoint: Check = (value, { endpoints }) =>
  typeof value === 'string' && endpoints.map(withoutFinalSlash).includes(withoutFinalSlash(value));

/**
 * The state directory holds runs that can be resumed, and copies of the MetaStore. It must not be a place
 * that others can read or write, such as the repository. A plain name stays next to the configuration.
 */
const isOwnDirectory: Check = (value, { directories, repositoryUrl }) =>
  typeof value === 'string' &&
  (directories.includes(value) || (/^\w[\w.-]*$/.test(value) && !repositoryUrl.split('/').includes(value)));

/** A unit appears in printed commands, where a leading dash would make it an option. */
const isUnit = matches(/^\w/);

/** Without hooks, `automatic` and `portForward`, vlog-dr only prints commands. */
const PROCESS_CONTROL = {
  kind: matches(/^(systemd|docker|kubernetes)$/),
  automatic: isOff,
  unit: isUnit,
  ...anyValue('userUnit', 'namespace'),
};

const STORE = {
  ...anyValue('url', 'pathStyle'),
  endpoint: isGivenEndpoint,
  // The region becomes a part of the provider's host name.
  region: matches(/^[\w-]+$/),
};

/** The paths of a server are used only through `processControl` or `localRunDir`. */
const SERVER = { ...anyValue('name', 'address', 'dataDir', 'host', 'container', 'pod'), unit: isUnit };

/** The harmless settings of both engines. The items of a list have the path of the list. */
export const HARMLESS: ReadonlyMap<string, Check> = new Map(
  Object.entries({
    ...anyValue('driver', 'addresses', 'dial', 'caFile', 'snapshotCache', 'recoveryTimeObjective'),
    ...anyValue('durability', 'nodesetSize', 'minNodesetSize', 'minZones'),
    stateDir: isOwnDirectory,
    chainCacheDir: isOwnDirectory,
    ...under('cluster', anyValue('name', 'id', 'fingerprint')),
    ...under('logServers', anyValue('id', 'url', 'location')),
    ...under('zookeeper', anyValue('id', 'url', 'caFile')),
    ...under('tolerate', anyValue('region', 'zone', 'server')),
    ...under('timeouts', anyValue('requestMs', 'appendMs', 'suspectMs')),
    ...under('nodes', SERVER),
    ...under('processControl', { ...PROCESS_CONTROL, portForward: isOff, operatorNamespace: always }),
    ...under('metaStore', {
      ...anyValue('kind', 'dir', 'endpoints', 'url', 'prefix', 'caFile'),
      ...anyValue('digestAlgorithm', 'maxRequestBytes', 'maxBufferBytes'),
      ...under('processControl', PROCESS_CONTROL),
      ...under('members', SERVER),
      ...under('members', anyValue('clientUrl', 'peerUrl', 'location', 'walDir', 'dataLogDir', 'myid')),
    }),
    ...under('partitionSnapshots', STORE),
    ...under('repository', {
      ...STORE,
      ...anyValue('mode', 'compression', 'encryption.algorithm', 'retention.mode', 'retention.days'),
    }),
  }),
);

/** Returns the settings of a valid configuration that are not known to be harmless. */
export function findSettingsToReview(text: string, given: OperatorValues): Setting[] {
  const visit = (value: unknown, path: string): Setting[] => {
    const key = path.replace(/\[\d+\]/g, '');
    const check = HARMLESS.get(key);
    if (check !== undefined) return check(value, given) ? [] : [{ path, value }];
    const isSection = key === '' || [...HARMLESS.keys()].some((one) => one.startsWith(`${key}.`));
    if (!isSection || typeof value !== 'object' || value === null) return [{ path, value }];
    if (Array.isArray(value)) return value.flatMap((item, index) => visit(item, `${path}[${index}]`));
    return Object.entries(value).flatMap(([name, item]) => visit(item, path ? `${path}.${name}` : name));
  };
  return visit(parseYaml(text), '');
}

function anyValue(...names: readonly string[]): Record<string, Check> {
  return Object.fromEntries(names.map((name) => [name, always]));
}

function under(section: string, checks: Readonly<Record<string, Check>>): Record<string, Check> {
  return Object.fromEntries(Object.entries(checks).map(([name, check]) => [`${section}.${name}`, check]));
}

function withoutFinalSlash(url: string): string {
  return url.replace(/\/$/, '');
}
