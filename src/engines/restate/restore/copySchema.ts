import { DrError } from '../../../core/errors.ts';
import type { CopyMapping } from '../../../core/restate/restore/target.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { SCHEMA, type Value } from '../../../core/restate/values.ts';
import { type Fields, listOf, recordIn } from '../format/flexbuffers.ts';
import { decodeSchema, emptySchema, encodeSchema } from '../format/schemaRegister.ts';

/**
 * Builds the deployments and subscriptions of a copy. The register is built from the mapped entries alone, so
 * an entry or a field that this tool does not know can never lead the copy to a system of the original.
 */

const BROKERS = 'bootstrap.servers';

/** Returns `undefined` if the register is in an encoding that this tool cannot read. */
function readSchema({ registers }: Pick<FoundSet, 'registers'>): Fields | undefined {
  const register = registers.get(SCHEMA);
  return register === undefined ? {} : decodeSchema(register.bytes);
}

/** Lists the original's deployments, and the Kafka clusters to which it subscribes. Nothing is mapped yet. */
export function listEndpoints(old: Pick<FoundSet, 'registers'>): CopyMapping | undefined {
  const schema = readSchema(old);
  if (schema === undefined) return undefined;
  const deployments = listOf(schema.deployments_v2).map((entry) => {
    const { id, ty } = recordIn(entry);
    const { Http: http, Lambda: lambda } = recordIn(ty);
    return { id: String(id), from: withoutPassword(String(recordIn(http).address ?? recordIn(lambda).arn)) };
  });
  const subscriptions = listOf(schema.subscriptions).map((entry) => recordIn(listOf(entry)[1]));
  const kafkaClusters = [...new Set(subscriptions.map(findKafkaCluster))].map((id) => {
    const cluster = listOf(schema.kafka_clusters).find((one) => recordIn(one).name === id);
    const from = recordIn(recordIn(cluster).properties)[BROKERS];
    return { id, ...(typeof from === 'string' && { from }) };
  });
  return { deployments, kafkaClusters };
}

export function withoutPassword(address: string): string {
  return address.replace(/\/\/[^/]*@/, '//');
}

function findKafkaCluster({ source }: Fields): string {
  return String(recordIn(recordIn(source).Kafka).cluster);
}

/** Returns the registers that a copy receives. `plannedAt` is in seconds. */
export function isolateRegisters(old: FoundSet, mapping: CopyMapping, plannedAt: number): FoundSet {
  const version = old.registers.get(SCHEMA)?.version;
  if (version === undefined) return old;
  const schema = readSchema(old) ?? {};
  const deployments = mapping.deployments.flatMap(({ id, to }) =>
    to === undefined ? [] : [mapDeployment(requireDeployment(schema, id), to)],
  );
  const clusters = mapping.kafkaClusters.flatMap(({ id, to }) => (to === undefined ? [] : [{ id, to }]));
  const subscriptions = listOf(schema.subscriptions).flatMap((entry): Value[] => {
    const [id = null, subscription] = listOf(entry);
    const isMapped = clusters.some((one) => one.id === findKafkaCluster(recordIn(subscription)));
    return isMapped ? [[id, mapSubscription(recordIn(subscription), plannedAt)]] : [];
  });
  const bytes = encodeSchema({
    ...emptySchema(version, schema),
    deployments_v2: deployments,
    subscriptions,
    kafka_clusters: clusters.map(({ id, to }) => ({
      name: nameCopy(id),
      properties: { [BROKERS]: to },
      created_at: BigInt(plannedAt) * 1_000n,
    })),
  });
  return { ...old, registers: new Map([...old.registers, [SCHEMA, { version, bytes }]]) };
}

function requireDeployment(schema: Fields, id: string): Fields {
  const found = listOf(schema.deployments_v2).find((one) => recordIn(one).id === id);
  if (found !== undefined) return recordIn(found);
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `The restored moment has no deployment ${id}.`,
    hint: 'Plan again.',
  });
}

/**
 * Headers, tokens and roles are dropped: they are the original's credentials, and a gateway may route by
 * them.
 */
function mapDeployment(deployment: Fields, to: string): Fields {
  const { Http: http, Lambda: lambda } = recordIn(deployment.ty);
  const { protocol_type = null, http_version = null } = recordIn(http);
  const { compression = null } = recordIn(lambda);
  const ty =
    http === undefined
      ? { Lambda: { arn: to, assume_role_arn: null, compression } }
      : { Http: { address: to, protocol_type, http_version } };
  return { ...deployment, ty, delivery_options: { additional_headers: {} } };
}

/**
 * A cluster of the same name in the nodes' configuration would take precedence, and may be that of the
 * original.
 */
function nameCopy(kafkaCluster: string): string {
  return `${kafkaCluster}-copy`;
}

/**
 * The subscription gets a new consumer group. The partitions remember the offsets that each group has
 * delivered, and would drop the other broker's events as duplicates.
 */
function mapSubscription(subscription: Fields, plannedAt: number): Fields {
  const { id = null, sink = null, source, metadata } = subscription;
  const kafka = { ...recordIn(recordIn(source).Kafka), cluster: nameCopy(findKafkaCluster(subscription)) };
  const { 'auto.offset.reset': reset } = recordIn(metadata);
  return {
    id,
    sink,
    source: { Kafka: kafka },
    metadata: {
      'client.id': 'restate',
      'group.id': `${id}-copy-${plannedAt}`,
      ...(reset !== undefined && { 'auto.offset.reset': reset }),
    },
  };
}
