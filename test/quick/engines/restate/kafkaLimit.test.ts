import { createServer } from 'node:net';
import { expect, test, vi } from 'vitest';
import { MIB } from '../../../../src/core/quantities.ts';
import { useTopic } from '../../../../src/engines/restate/client/kafka.ts';
import { listenForTest } from '../../../support/loopback.ts';

test('refuses an oversized reply of a Kafka broker, and does not retry it', async () => {
  const answer = vi.fn((socket) => {
    socket.on('error', () => {}).once('data', () => socket.end(Buffer.alloc(129 * MIB, 0x7f)));
  });
  const { port } = await listenForTest(createServer(answer));
  const group = { brokers: `127.0.0.1:${port}`, group: 'billing', topic: 'orders' };
  await expect(useTopic(group, {}, () => {})).rejects.toThrow('larger than 128 MiB');
  expect(answer).toHaveBeenCalledOnce();
});
