import {
  HEADER_PREFIX,
  KAFKA_PREFIX,
  type NodeApplicationSettings,
} from '../../../core/restate/application/applicationSettings.ts';
import { nodeNumber, type Query, toText } from './sql.ts';

/** Releases of Restate differ in whether the invoker's settings have this prefix. */
const INVOKER = /^worker\.invoker\./;

/** `LIKE` patterns for the settings whose values are harmless to store and to print. */
const PUBLIC = [
  'default-%-retention',
  'default-retry-policy.%',
  'experimental-enable-%',
  'ingress.kafka-clusters[%].name',
  'ingress.request-size-limit',
  'worker.invoker.abort-timeout',
  'worker.invoker.inactivity-timeout',
  'worker.invoker.message-size-limit',
];
/** Of these settings, the nodes report only whether they are set. */
const SECRET = [`%${HEADER_PREFIX}%`, '%aws-assume-role-external-id', '%http-proxy'];
/** Restate sets this header by default. */
const OWN_HEADER = `%${HEADER_PREFIX}x-restate-cluster-name`;

function matching(patterns: readonly string[]): string {
  return patterns.map((pattern) => `key LIKE '${pattern}'`).join(' OR ');
}

/** Lists only the nodes that have joined and that answer. */
export async function readApplicationSettings(query: Query): Promise<readonly NodeApplicationSettings[]> {
  const rows = await query(
    `SELECT plain_node_id, key, CASE WHEN ${matching(SECRET)} THEN 'set' ELSE value END AS shown ` +
      `FROM config WHERE value <> 'null' AND key NOT LIKE '${OWN_HEADER}' ` +
      `AND (${matching([...PUBLIC, ...SECRET])})`,
  );
  const nodes = new Map<number, Record<string, string>>();
  for (const row of rows ?? []) {
    const [key, value] = [toText(row.key).replace(INVOKER, ''), toText(row.shown)];
    // The order of the Kafka clusters is irrelevant, so each is stored under its name.
    const setting = key.startsWith('ingress.kafka-clusters[')
      ? { [KAFKA_PREFIX + value]: 'set' }
      : { [key]: value };
    for (const id of nodeNumber(toText(row.plain_node_id))) nodes.set(id, { ...nodes.get(id), ...setting });
  }
  return [...nodes].map(([nodeId, values]) => ({ nodeId, values }));
}
