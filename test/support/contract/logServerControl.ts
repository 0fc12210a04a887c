import { expect, test } from 'vitest';
import { clusterId, logletId, storeId } from '../../../src/core/ids.ts';
import type { Given } from './logServer.ts';
import {
  closeRecord,
  describeLoglet,
  entries,
  GENERATION,
  laterGeneration,
  only,
  openLoglet,
  random,
  refusal,
  texts,
  value,
} from './logServerWorld.ts';

export function controlContract(given: Given): void {
  admission(given);
  provisioning(given);
  closing(given);
  removal(given);
}

function admission({ world, server }: Given): void {
  test('a newly formatted store refuses requests until it is admitted by its store id', async () => {
    const { fresh } = world();
    const status = await fresh.status();
    expect(status.generation).toBe(undefined);
    const descriptor = await describeLoglet([fresh]);
    const { logletId: id, logId } = descriptor;
    expect(refusal(await fresh.adopt(GENERATION))).toBe('noGeneration');
    expect(refusal(await fresh.provision(GENERATION, descriptor))).toBe('noGeneration');
    expect(refusal(await fresh.activate(GENERATION, id, 1))).toBe('noGeneration');
    expect(refusal(only(await fresh.seal(GENERATION, [id])))).toBe('noGeneration');
    expect(refusal(await fresh.repair(GENERATION, id, entries(0n, 1n)))).toBe('noGeneration');
    expect(refusal(await fresh.trim(GENERATION, logId, 1n))).toBe('noGeneration');
    expect(refusal(await fresh.drop(GENERATION, id))).toBe('noGeneration');
    expect(refusal(await fresh.pledge(GENERATION))).toBe('noGeneration');
    expect(refusal(await fresh.retire(GENERATION, status.storeId))).toBe('noGeneration');
    expect(refusal(await fresh.store({ logletId: id, entries: [], knownCommitted: 0n }))).toBe(
      'noGeneration',
    );
    expect(refusal(await fresh.read({ logletId: id, from: 0n, to: 1n }))).toBe('noGeneration');
    expect(refusal(only(await fresh.states([id])))).toBe('noGeneration');
    expect(await fresh.append(id, [new Uint8Array(1)])).toMatchObject({ outcome: 'rejected' });
    expect(refusal(await fresh.admit(GENERATION, storeId(random.uuid())))).toBe('wrongStore');
    expect(refusal(await fresh.admit(laterGeneration(2 ** 40), status.storeId))).toBe('generationTooFar');
    expect(value(await fresh.admit(GENERATION, status.storeId)).generation).toEqual(GENERATION);
    expect(value(await fresh.admit(GENERATION, status.storeId)).generation).toEqual(GENERATION);
    expect(refusal(await fresh.admit(laterGeneration(2), status.storeId))).toBe('alreadyAdmitted');
  });

  test('refuses the highest possible generation, which would leave the next recovery unable to fence', async () => {
    expect(refusal(await server().adopt(laterGeneration(Number.MAX_SAFE_INTEGER)))).toBe('generationTooFar');
    expect(value(await server().adopt(GENERATION)).generation).toEqual(GENERATION);
  });
}

function provisioning({ world, server }: Given): void {
  test('provisioning is refused for a different cluster, store or descriptor', async () => {
    const descriptor = await describeLoglet(world().servers);
    const others = { ...descriptor, clusterId: clusterId(random.uuid()) };
    const theirs = { ...GENERATION, number: GENERATION.number + 1 };
    expect(refusal(await server().provision(theirs, others))).toBe('wrongCluster');
    expect((await server().status()).generation).toEqual(GENERATION);
    const elsewhere = { ...descriptor, nodeset: descriptor.nodeset.slice(1) };
    expect(refusal(await server().provision(GENERATION, elsewhere))).toBe('wrongStore');
    const replaced = descriptor.nodeset.map((member) => ({ ...member, storeId: storeId(random.uuid()) }));
    expect(refusal(await server().provision(GENERATION, { ...descriptor, nodeset: replaced }))).toBe(
      'wrongStore',
    );
    const state = value(await server().provision(GENERATION, descriptor));
    expect(state).toMatchObject({ descriptor, sealed: false, localTail: 0n, knownCommitted: 0n });
    expect(value(await server().provision(GENERATION, descriptor))).toEqual(state);
    const differing = { ...descriptor, createdAt: 1 };
    expect(refusal(await server().provision(GENERATION, differing))).toBe('descriptorDiffers');
  });

  test('activate and seal are idempotent, and activating a sealed loglet leaves it sealed', async () => {
    const { logletId: id } = await describeThenProvision();
    expect(value(only(await server().seal(GENERATION, [id])))).toMatchObject({ sealed: true });
    const active = value(await server().activate(GENERATION, id, 7));
    expect(active).toMatchObject({ sealed: true, activatedAt: 7 });
    expect(value(await server().activate(GENERATION, id, 9))).toEqual(active);
    expect(value(only(await server().seal(GENERATION, [id])))).toEqual(active);
    const unknown = logletId(random.ulid());
    expect(refusal(await server().activate(GENERATION, unknown, 1))).toBe('notProvisioned');
    const many = await server().seal(GENERATION, [id, unknown]);
    expect(many.map(({ answer }) => answer.ok)).toEqual([true, false]);
  });

  async function describeThenProvision() {
    const descriptor = await describeLoglet(world().servers);
    value(await server().provision(GENERATION, descriptor));
    return descriptor;
  }
}

export function laterCopyContract({ world }: Given): void {
  test('a copy can be added later only outside the nodeset, starts sealed and closed, and is filled by repair', async () => {
    const [own, ...others] = world().servers;
    const descriptor = await openLoglet(others);
    const { logletId: id } = descriptor;
    const close = closeRecord(4n, descriptor);
    const copy = { descriptor, close, from: 1n };
    if (own === undefined) throw new Error('no server');
    expect(refusal(await others[0]?.provisionCopy(GENERATION, copy))).toBe('wrongStore');
    expect(refusal(await own.provisionCopy(GENERATION, { ...copy, from: 5n }))).toBe('conflict');
    const begun = value(await own.provisionCopy(GENERATION, copy));
    expect(begun).toMatchObject({
      later: true,
      sealed: true,
      tailAtSeal: 0n,
      firstHeld: 1n,
      localTail: 1n,
      close,
    });
    expect(refusal(await own.repair(GENERATION, id, entries(1n, 5n)))).toBe('conflict');
    value(await own.repair(GENERATION, id, entries(1n, 3n)));
    expect(value(await own.provisionCopy(GENERATION, copy))).toMatchObject({ firstHeld: 1n, localTail: 3n });
    expect(texts(value(await own.read({ logletId: id, from: 1n, to: 4n })).entries)).toEqual(
      texts(entries(1n, 3n)),
    );
    // The new start is beyond the entries that the copy holds. A copy cannot have holes, so it restarts at
    // the new position.
    const anew = value(await own.provisionCopy(GENERATION, { ...copy, from: 4n }));
    expect(anew).toMatchObject({ firstHeld: 4n, localTail: 4n });
    expect(refusal(await own.store({ logletId: id, entries: entries(4n, 5n), knownCommitted: 4n }))).toBe(
      'notActivated',
    );
  });

  test('a copy that is added later skips lost ranges, but accepts their entries in a later repair', async () => {
    const [own, ...others] = world().servers;
    if (own === undefined) throw new Error('no server');
    const descriptor = await openLoglet(others);
    const id = descriptor.logletId;
    const copy = {
      descriptor,
      close: closeRecord(6n, descriptor),
      from: 0n,
      lost: [
        { from: 0n, to: 1n },
        { from: 2n, to: 4n },
      ],
    };
    expect(value(await own.provisionCopy(GENERATION, copy))).toMatchObject({
      localTail: 1n,
      corrupt: copy.lost,
    });
    expect(value(await own.repair(GENERATION, id, entries(1n, 2n)))).toMatchObject({ localTail: 4n });
    expect(value(await own.repair(GENERATION, id, entries(4n, 6n)))).toMatchObject({ localTail: 6n });
    expect(refusal(await own.read({ logletId: id, from: 2n, to: 6n }))).toBe('corrupt');
    expect(texts(value(await own.read({ logletId: id, from: 4n, to: 6n })).entries)).toEqual(
      texts(entries(4n, 6n)),
    );
    expect(value(await own.repair(GENERATION, id, entries(2n, 3n)))).toMatchObject({
      corrupt: [
        { from: 0n, to: 1n },
        { from: 3n, to: 4n },
      ],
    });
    expect(texts(value(await own.read({ logletId: id, from: 2n, to: 6n })).entries)).toEqual(
      texts(entries(2n, 3n)),
    );
  });
}

function closing({ server }: Given): void {
  test('a close record seals the copy and hides the entries beyond the end', async () => {
    const one = server();
    const descriptor = await openLoglet([one]);
    const { logletId: id } = descriptor;
    value(await one.store({ logletId: id, entries: entries(0n, 5n), knownCommitted: 0n }));
    const record = closeRecord(3n, await describeLoglet([one]));
    const closed = value(await one.close(GENERATION, id, record));
    expect(closed).toMatchObject({ sealed: true, knownCommitted: 3n, localTail: 5n, close: record });
    expect(value(await one.close(GENERATION, id, record))).toEqual(closed);
    const read = value(await one.read({ logletId: id, from: 0n, to: 9n, uncommitted: true }));
    expect(texts(read.entries)).toEqual(['entry 0', 'entry 1', 'entry 2']);
    const behind = { logletId: id, from: 3n, to: 5n, uncommitted: true };
    expect(refusal(await one.read(behind))).toBe('notServed');
    // No loss was accepted for these entries: they were never part of the log.
    expect(refusal(await one.read({ ...behind, givenUp: true }))).toBe('notServed');
    expect(refusal(await one.repair(GENERATION, id, entries(5n, 6n)))).toBe('conflict');
    const other = closeRecord(3n, await describeLoglet([one]));
    expect(refusal(await one.close(GENERATION, id, other))).toBe('closeDiffers');
  });

  test('refuses to close below the committed position unless the loss is accepted', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 5n), knownCommitted: 4n }));
    const record = closeRecord(3n, await describeLoglet([one]));
    expect(await one.close(GENERATION, id, record)).toEqual({
      ok: false,
      refusal: { code: 'conflict', position: 3n },
    });
    const accepted = { ...record, lossAccepted: true } as const;
    expect(value(await one.close(GENERATION, id, accepted))).toMatchObject({
      close: accepted,
      localTail: 5n,
      knownCommitted: 3n,
    });
    const behind = { logletId: id, from: 3n, to: 5n, uncommitted: true };
    expect(refusal(await one.read({ ...behind, uncommitted: false }))).toBe('notServed');
    expect(refusal(await one.read(behind))).toBe('notServed');
    const saved = value(await one.read({ ...behind, givenUp: true }));
    expect(texts(saved.entries)).toEqual(['entry 3', 'entry 4']);
  });
}

function removal({ server }: Given): void {
  test('trim deletes only entries known to be committed, and the trim point never decreases', async () => {
    const one = server();
    const { logletId: id, logId } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 6n), knownCommitted: 4n }));
    expect(value(await one.trim(GENERATION, logId, 5n)).trimPoint).toBe(5n);
    expect(value(only(await one.states([id]))).firstHeld).toBe(4n);
    value(await one.store({ logletId: id, entries: [], knownCommitted: 6n }));
    expect(value(await one.trim(GENERATION, logId, 2n)).trimPoint).toBe(5n);
    expect(value(only(await one.states([id]))).firstHeld).toBe(5n);
    expect(refusal(await one.read({ logletId: id, from: 4n, to: 6n }))).toBe('trimmed');
    expect(texts(value(await one.read({ logletId: id, from: 5n, to: 6n })).entries)).toEqual(['entry 5']);
  });

  test('drop refuses an unsealed loglet, and is idempotent for a sealed one', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    expect(refusal(await one.drop(GENERATION, id))).toBe('notSealed');
    await one.seal(GENERATION, [id]);
    expect(value(await one.drop(GENERATION, id))).toBe(null);
    expect(value(await one.drop(GENERATION, id))).toBe(null);
    expect(refusal(only(await one.states([id])))).toBe('notProvisioned');
  });
}

/** Permanently raises the generation of the second server, so these tests must run late. */
export function fenceContract({ server }: Given): void {
  test('adopts a higher generation from the request that carries it, and refuses lower ones', async () => {
    const one = server(1);
    const { logletId: id, logId, ...rest } = await openLoglet([one]);
    const descriptor = { ...rest, logletId: id, logId };
    const held = laterGeneration(2, '5');
    value(await one.adopt(held));
    expect(value(await one.adopt(held)).generation).toEqual(held);
    for (const stale of [GENERATION, laterGeneration(2, '4')]) {
      expect(refusal(await one.adopt(stale))).toBe('staleGeneration');
      expect(refusal(only(await one.seal(stale, [id])))).toBe('staleGeneration');
      expect(refusal(await one.provision(stale, descriptor))).toBe('staleGeneration');
      expect(refusal(await one.activate(stale, id, 1))).toBe('staleGeneration');
      expect(refusal(await one.close(stale, id, closeRecord(0n, descriptor)))).toBe('staleGeneration');
      expect(refusal(await one.repair(stale, id, entries(0n, 1n)))).toBe('staleGeneration');
      expect(refusal(await one.trim(stale, logId, 1n))).toBe('staleGeneration');
      expect(refusal(await one.drop(stale, id))).toBe('staleGeneration');
    }
    // Appends continue, because the fence applies only to control planes.
    value(await one.store({ logletId: id, entries: entries(0n, 1n), knownCommitted: 0n }));
    value(only(await one.seal(laterGeneration(3), [id])));
    expect((await one.status()).generation).toEqual(laterGeneration(3));
  });
}
