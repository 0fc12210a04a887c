import { isDeepStrictEqual } from 'node:util';
import { parseResourceTime } from '../../../core/restate/application/invocationId.ts';
import { type Fields, listOf, recordIn } from './flexbuffers.ts';

/**
 * Combines the deployments or the rules of the metadata store with those of the partitions. Both have changes
 * of their own if an operator kept using a store whose register had gone back to an earlier version.
 */

/** Returns the time of the newest entry in a decoded register of either kind, or 0 if it has none. */
export function findNewestEntry(register: Fields): number {
  const created = [...listOf(register.deployments_v2), ...listOf(register.kafka_clusters)];
  return Math.max(
    0,
    ...created.map((entry) => Number(recordIn(entry).created_at ?? 0)),
    ...listSubscriptionIds(register).map(parseResourceTime),
    ...Object.values(recordIn(register.rules)).map((rule) => Number(recordIn(rule).last_modified ?? 0)),
  );
}

function listSubscriptionIds(schema: Fields): string[] {
  return listOf(schema.subscriptions).map((entry) => String(listOf(entry)[0]));
}

/** Lists the deployments, subscriptions and Kafka clusters. */
export function listEntryNames(schema: Fields): string[] {
  return [
    ...listOf(schema.deployments_v2).map((entry) => String(recordIn(entry).id)),
    ...listSubscriptionIds(schema),
    ...listOf(schema.kafka_clusters).map((entry) => String(recordIn(entry).name)),
  ].sort();
}

function listServices(deployment: Fields): Fields[] {
  return listOf(deployment.services).map(recordIn);
}

/** Maps each service to the deployment that receives its new calls, which has its highest revision. */
function findRoutes(schema: Fields): Map<string, string> {
  const services = listOf(schema.deployments_v2)
    .map(recordIn)
    .flatMap((one) => listServices(one).map(({ name, revision }) => ({ name, revision, id: one.id })))
    .sort((a, b) => Number(a.revision) - Number(b.revision));
  return new Map(services.map(({ name, id }) => [String(name), String(id)]));
}

/** Lists the services of `schema` that `other` lacks. */
export function listServicesBeyond(schema: Fields, other: Fields): string[] {
  const known = findRoutes(other);
  return [...findRoutes(schema).keys()].filter((name) => !known.has(name)).sort();
}

/** An earlier release that returned alone would receive the new calls to every service that the store lacks. */
function withLatestReleases(stored: Fields, applied: Fields, pinned: ReadonlySet<string>): Set<string> {
  const [own, latest] = [findRoutes(stored), findRoutes(applied)];
  const deployments = listOf(applied.deployments_v2).map(recordIn);
  const ids = new Set(pinned);
  // The loop also visits the ids that it adds.
  for (const id of ids)
    for (const { name } of deployments.filter((one) => one.id === id).flatMap(listServices))
      if (!own.has(String(name))) ids.add(latest.get(String(name)) ?? id);
  return ids;
}

/**
 * Adds the partitions' deployments to which invocations are pinned. Any other entry may have been retired on
 * purpose, and a subscription that was created again would deliver each event twice.
 */
export function mergeSchemas(stored: Fields, applied: Fields, pinned: ReadonlySet<string>): Fields {
  // An entry cannot be converted, because the layout of the compact encoding names only some of its fields.
  if (stored.isCompact !== applied.isCompact) return stored;
  const own = listOf(stored.deployments_v2).map(recordIn);
  const retained = withLatestReleases(stored, applied, pinned);
  const added = listOf(applied.deployments_v2)
    .map(recordIn)
    .filter(({ id }) => retained.has(String(id)) && own.every((one) => one.id !== id));
  const addedServices = added.flatMap(listServices);
  // New calls go to the highest revision of a service, which must remain that of the store.
  const raise = (service: Fields): Fields => {
    const rivals = addedServices.filter(({ name }) => name === service.name);
    const highest = Math.max(0, ...rivals.map(({ revision }) => Number(revision)));
    return { ...service, revision: BigInt(Number(service.revision) + highest) };
  };
  const raised = own.map((one) => ({ ...one, services: listServices(one).map(raise) }));
  return { ...stored, deployments_v2: [...added, ...raised] };
}

/**
 * Keeps the rules that the partitions enforce, unless the store has a later rule for the same pattern. A leader
 * reloads a rule only if the rule's own version has changed, so the store's rules get the new `version`.
 */
export function mergeRuleBooks(stored: Fields, applied: Fields, version: number): Fields {
  const rules = { ...recordIn(applied.rules) };
  for (const [pattern, value] of Object.entries(recordIn(stored.rules))) {
    const rule = recordIn(value);
    const isOlder = Number(rule.last_modified) < Number(recordIn(rules[pattern]).last_modified ?? 0);
    if (!isOlder && !isDeepStrictEqual(rule, rules[pattern]))
      rules[pattern] = { ...rule, version: BigInt(version) };
  }
  return { ...stored, rules };
}
