import { listed, listOf } from '../../text.ts';

/**
 * The settings of Restate's nodes on which an application depends. They are in the nodes' configuration files,
 * so neither the logs nor the registers carry them to another cluster. Pure.
 */

/** Each setting that some node has, with its distinct values. A setting that may be secret has the value `set`. */
export type ApplicationSettings = Readonly<Record<string, readonly string[]>>;

export interface NodeApplicationSettings {
  readonly nodeId: number;
  readonly values: Readonly<Record<string, string>>;
}

export const HEADER_PREFIX = 'additional-request-headers.';
export const KAFKA_PREFIX = 'ingress.kafka-clusters.';

/** Restate reports this setting as redacted whether or not it is set, so only a call to a deployment tests it. */
export const SIGNING_KEY_ASSUMPTION =
  'If the deployments verify requests, the new nodes have the old `request-identity-private-key-pem-file`.';

export function mergeSettings(nodes: readonly NodeApplicationSettings[]): ApplicationSettings {
  const merged = new Map<string, Set<string>>();
  for (const [key, value] of nodes.flatMap(({ values }) => Object.entries(values)))
    merged.set(key, (merged.get(key) ?? new Set()).add(value));
  return Object.fromEntries(
    [...merged.keys()].sort().map((key) => [key, [...(merged.get(key) ?? [])].sort()]),
  );
}

/** Describes a setting without which deployments reject calls, or subscriptions receive nothing. */
function describeRequired(key: string): string | undefined {
  if (key.startsWith(KAFKA_PREFIX))
    return `the Kafka cluster ${key.slice(KAFKA_PREFIX.length)} (\`ingress.kafka-clusters\`)`;
  if (key.startsWith(HEADER_PREFIX))
    return `the request header ${key.slice(HEADER_PREFIX.length)} (\`additional-request-headers\`)`;
  return undefined;
}

export function listRequired(settings: ApplicationSettings): string[] {
  return Object.keys(settings).flatMap((key) => describeRequired(key) ?? []);
}

/** Returns the settings of the nodes that call deployments, with the names of those nodes. */
export function nameWorkers(
  reported: readonly NodeApplicationSettings[],
  nodes: readonly { readonly id: number; readonly name: string; readonly roles: readonly string[] }[],
): (NodeApplicationSettings & { readonly name: string })[] {
  return nodes
    .filter(({ roles }) => roles.includes('worker'))
    .flatMap(({ id, name }) => reported.flatMap((one) => (one.nodeId === id ? { ...one, name } : [])));
}

export interface SettingsComparison {
  /** One sentence for each required setting that a new node lacks. */
  readonly missing: readonly string[];
  /** A sentence that lists the other differences, if there are any. */
  readonly differing: readonly string[];
}

export function compareSettings(
  old: ApplicationSettings,
  nodes: readonly (NodeApplicationSettings & { readonly name: string })[],
): SettingsComparison {
  const missing = Object.keys(old).flatMap((key) => {
    const setting = describeRequired(key);
    const lacking = nodes.filter(({ values }) => values[key] === undefined).map(({ name }) => name);
    if (setting === undefined || lacking.length === 0) return [];
    return `The old nodes have ${setting}. Configure it on ${listed(lacking)} too, and restart them.`;
  });
  const current = mergeSettings(nodes);
  const differences = [...new Set([...Object.keys(old), ...Object.keys(current)])].sort().flatMap((key) => {
    const [before = ['not set'], after = ['not set']] = [old[key], current[key]];
    if (describeRequired(key) !== undefined || after.every((value) => before.includes(value))) return [];
    return `\`${key}\` is ${after.join(' or ')} instead of ${before.join(' or ')}`;
  });
  const isDifferent = nodes.length > 0 && differences.length > 0;
  return {
    missing,
    differing: listOf(isDifferent && `The new nodes have other settings: ${differences.join('; ')}.`),
  };
}
