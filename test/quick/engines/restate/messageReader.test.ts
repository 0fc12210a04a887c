import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { MessageReader } from '../../../../src/engines/restate/client/fabric/streams.ts';

function frame(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

test.each([1, 3, 1_024, 1_029, 100_000])('splits and discards messages in pieces of %i bytes', (step) => {
  const messages = [0, 1, 1_024, 5_000, 1_025, 5_000, 3_000, 0].map((size) => randomBytes(size));
  const received: Buffer[] = [];
  const reader = new MessageReader({
    accepts: (_, size) => size !== 5_000,
    receive: (message) => received.push(message),
  });
  const bytes = Buffer.concat(messages.map(frame));
  for (let at = 0; at < bytes.length; at += step) reader.write(bytes.subarray(at, at + step));
  expect(received).toEqual(messages.filter(({ length }) => length !== 5_000));
});

test.each([
  ['a web page', Buffer.from('<html>'), 'not an uncompressed gRPC message'],
  ['a message of 4 GiB', Buffer.of(0, 255, 255, 255, 255), 'too large'],
])('rejects %s', (_, bytes, problem) => {
  const reader = new MessageReader({ accepts: () => true, receive: () => {} });
  expect(() => reader.write(bytes)).toThrow(problem);
});
