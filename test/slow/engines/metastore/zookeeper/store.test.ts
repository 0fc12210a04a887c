import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { crc32c } from '../../../../../src/core/codec/common.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { type LogletId, serverId } from '../../../../../src/core/ids.ts';
import { LIMITS } from '../../../../../src/core/limits.ts';
import type { Entry } from '../../../../../src/core/native/chain.ts';
import type { Descriptor } from '../../../../../src/core/native/descriptor.ts';
import type { Session } from '../../../../../src/log/loglets/zookeeper/chunks.ts';
import { ZooKeeperStore } from '../../../../../src/log/loglets/zookeeper/zooKeeperStore.ts';
import type { AppendOutcome, LogServer } from '../../../../../src/log/logServer.ts';
import type { Operation } from '../../../../../src/log/zookeeper/operations.ts';
import { systemClock } from '../../../../../src/system/machine.ts';
import { logServerContract } from '../../../../support/contract/logServer.ts';
import {
  all,
  CLUSTER,
  describeLoglet,
  GENERATION,
  laterGeneration,
  only,
  openLoglet,
  payloads,
  random,
  refusal,
  texts,
  value,
} from '../../../../support/contract/logServerWorld.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

let zookeeper: ZooKeeper;

type Intercept = (operations: readonly Operation[], send: Session['multi']) => ReturnType<Session['multi']>;

/** A client of the store at `url`. `intercept` sees each of its transactions. */
function client(
  url: string,
  { id = 'zk', intercept = undefined as Intercept | undefined, timeoutMs = 60_000 } = {},
) {
  const session = zookeeper.session({ url });
  const send = session.multi.bind(session);
  if (intercept) session.multi = (operations) => intercept(operations, send);
  const identity = { serverId: serverId(id), clusterId: CLUSTER, location: 'zookeeper', software: 'test' };
  return new ZooKeeperStore({ ...identity, session, clock: systemClock, random, timeoutMs });
}

async function admitted(store: LogServer): Promise<LogServer> {
  value(await store.admit(GENERATION, (await store.status()).storeId));
  return store;
}

/** A new store with one open loglet. */
async function newLoglet(changes: Partial<Descriptor> = {}) {
  const url = zookeeper.url();
  const store = await admitted(client(url));
  const descriptor = await openLoglet([store], { kind: 'zookeeper', ...changes });
  return { url, store, descriptor, id: descriptor.logletId, raw: zookeeper.session({ url }) };
}

async function readAll(store: LogServer, logletId: LogletId, start = 0n): Promise<Entry[]> {
  const { localTail: to } = value(only(await store.states([logletId])));
  const entries: Entry[] = [];
  for (let from = start; from < to; from = start + BigInt(entries.length))
    entries.push(...value(await store.read({ logletId, from, to })).entries);
  return entries;
}

/** Lists all znodes below a path, children first. */
async function tree(session: Session, path = '/store'): Promise<string[]> {
  const names = (await session.children(path)) ?? [];
  return [...(await Promise.all(names.map((name) => tree(session, `${path}/${name}`)))).flat(), path];
}

const isChunk = (path: string): boolean => /\/\d+-\d+-\d+-\w+(-parts)?$/.test(path);
const isAppend = (operations: readonly Operation[]): boolean => operations.some(({ path }) => isChunk(path));
const lost = () => new PortError('outcomeUnknown', { subject: 'zookeeper write', message: 'no reply' });
const numbered = (count: number) => Array.from({ length: count }, (_, index) => `entry ${index}`);

/** Intercepts only the first append. */
function onFirstAppend(intercept: Intercept): Intercept {
  let isFirst = true;
  return (operations, send) => {
    if (!isFirst || !isAppend(operations)) return send(operations);
    isFirst = false;
    return intercept(operations, send);
  };
}

describeWith('zookeeper', 'a ZooKeeper ensemble as a store', () => {
  beforeAll(async () => {
    zookeeper = await ZooKeeper.start();
  });
  afterAll(() => zookeeper?.stop());

  logServerContract(
    'ZooKeeper',
    async () => ({
      servers: await Promise.all(['a', 'b', 'c'].map((id) => admitted(client(zookeeper.url(), { id })))),
      fresh: client(zookeeper.url()),
      stop: async () => {},
    }),
    { isEnsemble: true },
  );

  describe('identity', () => {
    test('clients that format an empty ensemble at once agree on one store', async () => {
      const url = zookeeper.url();
      const statuses = await Promise.all([1, 2, 3, 4].map(() => client(url).status()));
      expect(new Set(statuses.map(({ storeId }) => storeId)).size).toBe(1);
      expect(statuses[0]).toMatchObject({ kind: 'zookeeper', serverId: 'zk' });
    });

    test('a wiped ensemble is a new store, and an appender that remembers the old one writes nothing to it', async () => {
      const { store, id, raw } = await newLoglet();
      const before = await store.status();
      await store.append(id, payloads('one'));
      for (const path of await tree(raw)) await raw.delete(path);
      expect(await store.append(id, payloads('two'))).toMatchObject({ refusal: { code: 'noGeneration' } });
      expect((await store.status()).storeId).not.toBe(before.storeId);
      expect((await tree(raw)).filter(isChunk)).toEqual([]);
    });

    test('an appender does not mistake a loglet that was dropped and provisioned again for the old one', async () => {
      const { url, store, descriptor, id } = await newLoglet();
      await store.append(id, payloads('old', 'old', 'old'));
      const other = client(url);
      await other.seal(GENERATION, [id]);
      value(await other.drop(GENERATION, id));
      value(await other.provision(GENERATION, descriptor));
      value(await other.activate(GENERATION, id, 1));
      await other.append(id, payloads('new'));
      expect(await store.append(id, payloads('next'))).toEqual({ outcome: 'acknowledged', from: 1n });
    });

    test('refuses later copies, and appends to a loglet of another kind', async () => {
      const { store, id } = await newLoglet({ kind: 'native' });
      expect(await store.append(id, payloads('x'))).toMatchObject({ refusal: { code: 'sequencerGone' } });
      const descriptor = await describeLoglet([store]);
      const close = { end: 0n, successor: descriptor };
      expect(refusal(await store.provisionCopy(GENERATION, { descriptor, close, from: 0n }))).toBe('full');
    });
  });

  describe('appends', () => {
    test('are rejected until the loglet is activated, and after it is sealed', async () => {
      const store = await admitted(client(zookeeper.url()));
      const descriptor = await describeLoglet([store], { kind: 'zookeeper', start: 700n });
      const append = () => store.append(descriptor.logletId, payloads('x'));
      expect(await append()).toMatchObject({ refusal: { code: 'notProvisioned' } });
      value(await store.provision(GENERATION, descriptor));
      expect(await append()).toMatchObject({ refusal: { code: 'notActivated' } });
      value(await store.activate(GENERATION, descriptor.logletId, 1));
      expect(await append()).toEqual({ outcome: 'acknowledged', from: 700n });
      value(await store.adopt(laterGeneration(2)));
      expect(await append()).toEqual({ outcome: 'acknowledged', from: 701n });
      expect(value(await store.acknowledgedTail(descriptor.logletId)).tail).toBe(702n);
      await store.seal(laterGeneration(2), [descriptor.logletId]);
      expect(await append()).toEqual({ outcome: 'rejected', refusal: { code: 'sealed', localTail: 702n } });
    });

    test('of busy clients all make progress, and a seal ends the loglet exactly after the acknowledged ones', async () => {
      const { url, store, id } = await newLoglet();
      const acknowledged = new Map<bigint, string>();
      const counts = [0, 0, 0, 0];
      const writers = counts.map(async (_, writer): Promise<AppendOutcome> => {
        const own = client(url);
        for (let count = 1; ; count += 1) {
          const batch = ['a', 'b'].map((part) => `${writer} ${count} ${part}`);
          const outcome = await own.append(id, payloads(...batch));
          if (outcome.outcome !== 'acknowledged') return outcome;
          for (const [index, text] of batch.entries()) acknowledged.set(outcome.from + BigInt(index), text);
          counts[writer] = count;
        }
      });
      await expect.poll(() => Math.min(...counts)).toBeGreaterThan(5);
      const { localTail, tailAtSeal } = value(only(await store.seal(GENERATION, [id])));
      for (const outcome of await Promise.all(writers))
        expect(outcome).toEqual({ outcome: 'rejected', refusal: { code: 'sealed', localTail } });
      expect(tailAtSeal).toBe(BigInt(acknowledged.size));
      const entries = await readAll(store, id);
      expect(texts(entries)).toEqual(entries.map(({ position }) => acknowledged.get(position)));
    });

    test('that one client sends at once keep their order', async () => {
      const { store, id } = await newLoglet();
      const sent = numbered(1_200);
      const outcomes = await Promise.all(sent.map((text) => store.append(id, payloads(text))));
      expect(outcomes).toEqual(sent.map((_, index) => ({ outcome: 'acknowledged', from: BigInt(index) })));
      expect(texts(await readAll(store, id))).toEqual(sent);
    });

    test('may be as large as the limits allow, and a trim deletes their parts', async () => {
      const { store, descriptor, id, raw } = await newLoglet();
      const large = [randomBytes(LIMITS.entryBytes), new Uint8Array(), randomBytes(900_000)];
      const many = payloads(...numbered(LIMITS.batchEntries));
      expect(await store.append(id, large)).toEqual({ outcome: 'acknowledged', from: 0n });
      expect(await store.append(id, many)).toEqual({ outcome: 'acknowledged', from: 3n });
      const read = await readAll(store, id);
      expect(read.map(({ payload }) => crc32c(payload))).toEqual([...large, ...many].map(crc32c));
      const tooLarge = await store.append(id, [new Uint8Array(LIMITS.entryBytes + 1)]);
      expect(tooLarge).toMatchObject({ outcome: 'rejected', refusal: { code: 'full' } });
      value(await store.trim(GENERATION, descriptor.logId, 3n));
      expect((await tree(raw)).filter((path) => path.includes('parts/'))).toEqual([]);
    });

    test('whose reply was lost are acknowledged once', async () => {
      const { url, store, id } = await newLoglet();
      const intercept = onFirstAppend(async (operations, send) => {
        await send(operations);
        throw lost();
      });
      expect(await client(url, { intercept }).append(id, payloads('x'))).toEqual({
        outcome: 'acknowledged',
        from: 0n,
      });
      expect(texts(await readAll(store, id))).toEqual(['x']);
    });

    test('whose request was delayed are not confused with the entry that took their position', async () => {
      const { url, store, id } = await newLoglet();
      const intercept = onFirstAppend(async () => {
        await store.append(id, payloads('y'));
        throw lost();
      });
      expect(await client(url, { intercept }).append(id, payloads('x'))).toEqual({
        outcome: 'acknowledged',
        from: 1n,
      });
      expect(texts(await readAll(store, id))).toEqual(['y', 'x']);
    });

    test('cannot take effect after their client has found that they were not stored', async () => {
      const { url, store, id } = await newLoglet();
      let delayed: readonly Operation[] | undefined;
      const intercept: Intercept = async (operations, send) => {
        if (!isAppend(operations)) return send(operations);
        if (delayed === undefined) {
          delayed = operations;
          throw lost();
        }
        expect(await send(delayed)).toMatchObject({ ok: false });
        return send(operations);
      };
      expect(await client(url, { intercept }).append(id, payloads('x'))).toEqual({
        outcome: 'acknowledged',
        from: 0n,
      });
      expect(texts(await readAll(store, id))).toEqual(['x']);
    });

    test('have an unknown outcome, without a position, if the ensemble stays unreachable', async () => {
      const { url, id } = await newLoglet();
      const cutOff = client(url, { intercept: () => Promise.reject(lost()), timeoutMs: 1 });
      await expect(cutOff.append(id, payloads('x'))).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    });
  });

  describe('a pause', () => {
    test('holds back appends until the resume, and excludes other pauses', async () => {
      const { url, store, id } = await newLoglet();
      await store.append(id, payloads('before'));
      const pauser = client(url);
      const paused = [{ logletId: id, answer: { ok: true, value: { tail: 1n } } }];
      expect(await pauser.pause('one', [id], 600_000)).toEqual(paused);
      const waiting = store.append(id, payloads('after'));
      expect(await client(url).pause('two', [id], 600_000)).toMatchObject([{ answer: { ok: false } }]);
      expect(await pauser.resume('two', [id])).toMatchObject([{ answer: { ok: false } }]);
      expect(await pauser.resume('one', [id])).toEqual(paused);
      expect(await waiting).toEqual({ outcome: 'acknowledged', from: 1n });
    });

    test('that was abandoned is ended by the next append or pause, and its resume is then refused', async () => {
      const { url, store, id } = await newLoglet();
      await store.pause('one', [id], 20);
      expect(await client(url).append(id, payloads('x'))).toEqual({ outcome: 'acknowledged', from: 0n });
      expect(await store.resume('one', [id])).toMatchObject([{ answer: { refusal: { code: 'notPaused' } } }]);
      await store.pause('two', [id], 20);
      const other = client(url);
      await expect.poll(() => other.pause('three', [id], 20)).toMatchObject([{ answer: { ok: true } }]);
      expect(await store.resume('two', [id])).toMatchObject([{ answer: { ok: false } }]);
    });
  });

  describe('stored entries', () => {
    test('can be read from any position after a trim, which deletes their znodes, as a drop does', async () => {
      const { store, descriptor, id, raw } = await newLoglet();
      const sent = numbered(2_100);
      for (let from = 0; from < sent.length; from += 300)
        await store.append(id, payloads(...sent.slice(from, from + 300)));
      value(await store.trim(GENERATION, descriptor.logId, 1_100n));
      expect(refusal(await store.read({ logletId: id, from: 1_099n, to: 1_100n }))).toBe('trimmed');
      for (const from of [1_100, 1_535, 1_536, 2_099])
        expect(texts(await readAll(store, id, BigInt(from)))).toEqual(sent.slice(from));
      expect((await tree(raw)).filter(isChunk)).toHaveLength(4);
      await store.seal(GENERATION, [id]);
      value(await store.drop(GENERATION, id));
      expect((await tree(raw)).filter((path) => path.includes(`/${id}`))).toEqual([]);
    });

    test('that were deleted or changed by hand are reported as damaged, and can be repaired', async () => {
      const { store, id, raw } = await newLoglet();
      for (const text of numbered(4)) await store.append(id, payloads(text));
      const intact = await readAll(store, id);
      const [, second = '', third = ''] = (await tree(raw)).filter(isChunk).sort();
      await raw.delete(second);
      await raw.set(third, Buffer.from('something else'));
      expect(refusal(await store.read({ logletId: id, from: 1n, to: 4n }))).toBe('corrupt');
      const [, checked] = await all(store.inventory({ checkMs: 600_000 }));
      expect(checked).toMatchObject({ state: { corrupt: [{ from: 1n, to: 3n }], checkedTo: 4n } });
      await store.seal(GENERATION, [id]);
      expect(value(await store.repair(GENERATION, id, intact)).corrupt).toBeUndefined();
      expect(texts(await readAll(store, id))).toEqual(texts(intact));
    });

    test('a damaged descriptor is reported in the inventory, and provisioning restores it', async () => {
      const { store, descriptor, raw } = await newLoglet();
      const path = (await tree(raw)).find((one) => one.endsWith('/descriptor')) ?? '';
      await raw.set(path, Buffer.from('something else'));
      expect((await all(store.inventory()))[1]).toMatchObject({ item: 'damaged' });
      value(await store.provision(GENERATION, descriptor));
      expect((await all(store.inventory()))[1]).toMatchObject({ item: 'loglet', state: { descriptor } });
    });
  });
});
