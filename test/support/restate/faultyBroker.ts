import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Clock } from '../../../src/system/ports.ts';

/** The request that carries each error code, and the position of that code in the reply. */
const FIELDS = {
  topic: { key: 3, locate: (reply: Buffer) => reply.indexOf('orders') - 4 },
  coordinator: { key: 10, locate: () => 12 },
  group: { key: 9, locate: (reply: Buffer) => reply.length - 2 },
  partition: { key: 9, locate: (reply: Buffer) => reply.length - 4 },
};

/** Each sleep takes no real time, and uses up a fifth of the time for which the client retries. */
export function hurriedClock(): Clock {
  let now = 0;
  return {
    now: () => now,
    sleep: async () => {
      now += 2_000;
    },
  };
}

export interface Fault {
  readonly field: keyof typeof FIELDS;
  /** An error code of Kafka's protocol, or `close` to end the connection instead of answering. */
  readonly answer: number | 'close';
  /** How many replies are changed. By default, all are. */
  readonly times?: number;
}

export interface FaultyBroker {
  readonly brokers: string;
  /** How many replies were changed since the last call of `inject`. */
  readonly hits: () => number;
  readonly inject: (fault: Fault | undefined) => void;
  /** Makes new connections reach another broker. */
  readonly forwardTo: (broker: string) => void;
  readonly stop: () => Promise<unknown>;
}

/** Puts a proxy before a broker with the topic `orders`. It changes only the replies to vlog-dr. */
export async function startFaultyBroker(broker: string): Promise<FaultyBroker> {
  let brokerPort = Number(broker.split(':')[1]);
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  let fault: Fault | undefined;
  let hits = 0;
  server.on('connection', (client) => {
    const upstream = connect(brokerPort, '127.0.0.1');
    const keys = new Map<number, number>();
    relay(client, upstream, (request) => {
      if (request.includes('vlog-dr')) keys.set(request.readInt32BE(8), request.readInt16BE(4));
    });
    relay(upstream, client, (reply) => {
      const key = keys.get(reply.readInt32BE(4));
      if (key === undefined) return;
      const advertised = reply.indexOf(Buffer.of(0, 0, brokerPort >> 8, brokerPort & 0xff));
      if (advertised >= 0 && [FIELDS.topic.key, FIELDS.coordinator.key].includes(key))
        reply.writeInt32BE(port, advertised);
      if (fault === undefined || FIELDS[fault.field].key !== key || hits === fault.times) return;
      hits += 1;
      if (fault.answer === 'close') client.destroy();
      else reply.writeInt16BE(fault.answer, FIELDS[fault.field].locate(reply));
    });
  });
  return {
    brokers: `127.0.0.1:${port}`,
    hits: () => hits,
    forwardTo: (other) => {
      brokerPort = Number(other.split(':')[1]);
    },
    stop: () => once(server.close(), 'close'),
    inject: (next) => {
      fault = next;
      hits = 0;
    },
  };
}

/** Forwards whole messages. `change` may edit each one in place. */
function relay(from: Socket, to: Socket, change: (message: Buffer) => void): void {
  let rest = Buffer.alloc(0);
  from.on('error', () => {}).on('close', () => to.destroy());
  from.on('data', (data: Buffer) => {
    rest = Buffer.concat([rest, data]);
    while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE()) {
      const message = rest.subarray(0, 4 + rest.readInt32BE());
      rest = rest.subarray(message.length);
      change(message);
      to.write(message);
    }
  });
}
