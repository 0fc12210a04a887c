import { resumePausedSubscriptions } from '../../../src/commands/restore/restate/subscriptions.ts';
import type { Subscription } from '../../../src/core/restate/application/subscriptions.ts';
import { SCHEMA } from '../../../src/core/restate/values.ts';
import { encodeFlexbuffers } from '../../../src/engines/restate/format/flexbuffers.ts';
import { listSubscriptions, withPaused } from '../../../src/engines/restate/format/subscriptions.ts';
import { FINGERPRINT } from '../restate/evidence.ts';
import { hurriedClock } from '../restate/faultyBroker.ts';
import { clusterRegisters, runningCluster } from '../restate/lostCluster.ts';

export const SUBSCRIPTION = {
  id: 'sub_13ags9XuELjm1a5OfGOJkHf',
  group: 'billing',
  topic: 'orders',
  offsets: [],
};

/** The register of a cluster with one paused subscription. Without `properties`, only the nodes know the brokers. */
export function encodePaused(
  paused: Partial<Subscription>,
  properties?: Record<string, string>,
  options = {},
) {
  const { id, group, topic } = SUBSCRIPTION;
  const sink = {
    Invocation: { event_invocation_target_template: { Service: { name: 'cart', handler: 'add' } } },
  };
  const source = { Kafka: { cluster: 'events', topic } };
  const bytes = encodeFlexbuffers({
    version: 3n,
    subscriptions: [[id, { id, source, sink, metadata: { 'group.id': group, ...options } }]],
    kafka_clusters: properties ? [{ name: 'events', properties }] : [],
  });
  return withPaused(bytes, [{ ...SUBSCRIPTION, ...paused }]);
}

/** A running cluster with this register of deployments. `answers` replaces methods of the cluster. */
export function openPausedCluster(
  bytes: Uint8Array,
  { askLastReceived, stateDir = '/nonexistent', ...answers },
) {
  const registers = new Map([...clusterRegisters(FINGERPRINT), [SCHEMA, { version: 3, bytes }]]);
  const running = runningCluster(registers);
  const compareAndSet = async (key, _, value) => {
    registers.set(key, value);
    return { outcome: 'installed' };
  };
  const cluster = {
    ...running,
    registers: { ...running.registers, compareAndSet },
    records: { askLastReceived },
    queryApplication: async () => [],
    describeSubscription: async () => undefined,
    ...answers,
  };
  const connection = { cluster, clock: hurriedClock(), config: { cluster: { name: 'lab' }, stateDir } };
  const printed: string[] = [];
  const app = {
    flags: { yes: true },
    reporter: { text: (text) => printed.push(text) },
    out: { result() {} },
  };
  return {
    app,
    connection,
    printed,
    /** Runs `restore --resume-subscriptions --apply`, with consents for these groups. */
    resume: (...accepted: string[]) =>
      resumePausedSubscriptions(app, connection, { flag: () => true, texts: () => accepted }),
    readStored: () => listSubscriptions(registers.get(SCHEMA).bytes)[0],
  };
}

export function listCommands(text: string): string[] {
  return text.match(/^ +(printf|kafka-consumer-groups\.sh) .*/gm) ?? [];
}
