import { readdir } from 'node:fs/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { listAnswered } from '../../../../src/core/restate/evidence.ts';
import type { Call, RestateClient } from '../../../../src/engines/restate/client/client.ts';
import { observeNode } from '../../../../src/engines/restate/client/nodes.ts';
import { encodeNodes } from '../../../../src/engines/restate/format/encode.ts';
import { AddressBook } from '../../../../src/engines/restate/nodes/addressBook.ts';
import { GrpcRestateCluster } from '../../../../src/engines/restate/restateCluster.ts';
import { directoryForTest } from '../../../support/loopback.ts';
import { FINGERPRINT, node } from '../../../support/restate/evidence.ts';

/** A client for the running nodes, which are given with the fingerprint of their cluster. */
function clientFor(running: Readonly<Record<string, bigint>>): RestateClient {
  const ask = async (address: string, { request }: Call) => {
    const fingerprint = running[address];
    if (fingerprint === undefined)
      throw new PortError('unavailable', { subject: address, message: 'refused' });
    if (request === undefined) return { roles: [], metadata_server_status: 'MEMBER' };
    const nodes = { version: 1, clusterName: 'lab', fingerprint, features: [], nodes: [node(1)] };
    const isNodes = 'kind' in request && request.kind === 'NODES_CONFIGURATION';
    return { encoded: isNodes ? encodeNodes(nodes, 1n) : new Uint8Array() };
  };
  return { ask } as unknown as RestateClient;
}

const ALL = { a: FINGERPRINT, b: FINGERPRINT, c: FINGERPRINT };

async function observe(book: AddressBook, running: Record<string, bigint>, known = Object.keys(ALL)) {
  await book.update(await Promise.all(known.map((one) => observeNode(clientFor(running), one))), ['a']);
}

test('recalls the discovered members only if no configured address answers', async () => {
  const stateDir = await directoryForTest();
  await observe(new AddressBook(stateDir, FINGERPRINT), ALL);
  const later = new AddressBook(stateDir, FINGERPRINT);
  expect(await later.recall(clientFor(ALL), ['a'])).toEqual([]);
  expect(await later.recall(clientFor({ b: FINGERPRINT }), ['a'])).toEqual(['b']);
  expect(await later.recall(clientFor({ b: 42n, c: FINGERPRINT }), ['a'])).toEqual(['c']);
});

test('keeps a node that is down, and forgets one that has left the cluster', async () => {
  const book = new AddressBook(await directoryForTest(), FINGERPRINT);
  await observe(book, ALL);
  await observe(book, {});
  await observe(book, { a: FINGERPRINT }, ['a', 'b']);
  expect(await book.recall(clientFor({ b: FINGERPRINT, c: FINGERPRINT }), ['a'])).toEqual(['b']);
});

test('writes nothing if the configuration lists every node', async () => {
  const stateDir = await directoryForTest();
  await observe(new AddressBook(stateDir, FINGERPRINT), ALL, ['a']);
  expect(await readdir(stateDir)).toEqual([]);
});

test('finds a remembered node that starts after the first attempt to recall it', async () => {
  const addressBook = new AddressBook(await directoryForTest(), FINGERPRINT);
  await observe(addressBook, ALL);
  const running: Record<string, bigint> = {};
  const addresses = ['http://127.0.0.1:1'];
  const cluster = new GrpcRestateCluster({ addresses, requestTimeoutMs: 1_000, addressBook });
  onTestFinished(() => cluster.close());
  vi.spyOn(cluster.client, 'ask').mockImplementation(clientFor(running).ask);
  await cluster.recallAddresses();
  expect(listAnswered(await cluster.observe())).toEqual([]);
  running.b = FINGERPRINT;
  expect(listAnswered(await cluster.observe())).toMatchObject([{ address: 'b' }]);
});
