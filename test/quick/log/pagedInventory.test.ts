import fc from 'fast-check';
import { expect, test } from 'vitest';
import { canonicalJson } from '../../../src/core/canonical.ts';
import { toJson } from '../../../src/core/codec/common.ts';
import { Descriptors } from '../../../src/core/codec/descriptor.ts';
import {
  closeRecordSchema,
  descriptorSchema,
  lineageEntrySchema,
  logletStateSchema,
} from '../../../src/core/codec/shapes.ts';
import { isPortError } from '../../../src/core/errors.ts';
import { type Descriptor, descriptorDigest } from '../../../src/core/native/descriptor.ts';
import type { CloseRecord, LogletState } from '../../../src/core/native/logletState.ts';
import { encodeInventoryLoglet, encodeRecord, type StoredLoglet } from '../../../src/log/wire/frames.ts';
import { decodePagedInventory, type Pages } from '../../../src/log/wire/inventory/decode.ts';
import { PageEncoder } from '../../../src/log/wire/inventory/encode.ts';
import { PAGE } from '../../../src/log/wire/inventory/format.ts';
import { TestCluster } from '../../support/cluster.ts';

const cluster = await TestCluster.start({ servers: 3 });
const client = cluster.client();
await client.append([new TextEncoder().encode('one')]);
for (let count = 0; count < 100; count += 1) await client.reconfigure();

const STATES: LogletState[] = [];
for await (const item of cluster.server('s1').inventory())
  if (item.item === 'loglet') STATES.push(item.state);
const LAST = STATES.at(-1) as LogletState;
const CLOSED = STATES[20] as LogletState;
const CLOSE = CLOSED.close as CloseRecord;

function stored({ descriptor, ...state }: LogletState): StoredLoglet {
  return { logletId: descriptor.logletId, state, descriptor: Buffer.from(canonicalJson(descriptor)) };
}

function encode(loglets: readonly StoredLoglet[], known: Pages = new Map()): Buffer {
  const encoder = new PageEncoder(known.keys());
  return Buffer.concat([...loglets.flatMap((loglet) => encoder.add(loglet)), ...encoder.flush()]);
}

async function decode(bytes: Buffer, known: Pages = new Map(), descriptors = new Descriptors()) {
  const chunks = async function* () {
    for (let at = 0; at < bytes.length; at += 1_000) yield bytes.subarray(at, at + 1_000);
  };
  const received: Pages = new Map();
  const states: LogletState[] = [];
  for await (const item of decodePagedInventory(chunks(), { descriptors, known, received }))
    if (item.item === 'loglet') states.push(item.state);
  return { states, received };
}

function withDescriptor(state: LogletState, changes: Partial<Descriptor>): LogletState {
  const descriptor = { ...state.descriptor, ...changes };
  return { ...state, descriptor, descriptorDigest: descriptorDigest(descriptor) };
}

test('pages take less than a sixth of the bytes of plain records', () => {
  const plain = Buffer.concat(STATES.map(stored).map(encodeInventoryLoglet));
  expect(encode(STATES.map(stored)).length).toBeLessThan(plain.length / 6);
});

test('any subset of the loglets survives a round trip, in any order', async () => {
  const subsets = fc.oneof(fc.subarray(STATES), fc.shuffledSubarray(STATES));
  await fc.assert(
    fc.asyncProperty(subsets, async (states) => {
      expect((await decode(encode(states.map(stored)))).states).toEqual(states);
    }),
    { numRuns: 10 },
  );
});

/** A copy with every optional member, and with locations that look like JSON. */
function createFullState(): LogletState {
  const nodeset = LAST.descriptor.nodeset.map((member) => ({
    ...member,
    location: 'é],{"durability":1,"start":"logId":',
  }));
  const lineage = LAST.descriptor.lineage.map((entry) => ({ ...entry, nodeset }));
  const restored = { point: LAST.descriptor.logletId, end: 7n };
  const successor = { logletId: LAST.descriptor.logletId, nodeset, chainVersion: 3 };
  return {
    ...withDescriptor(LAST, { nodeset, lineage, restored }),
    stripe: { index: 1, count: 2 },
    tailAtSeal: 5n,
    later: true,
    corrupt: [{ from: 1n, to: 2n }],
    checkedTo: 1n,
    close: { end: 9n, successor, lossAccepted: true },
  };
}

const listMembers = (value: object): string[] => Object.keys(value).sort();

test('every member that the schemas allow survives a round trip in a page', async () => {
  const state = createFullState();
  // If a schema gains a member, add it to the sample. The round trip then shows whether pages carry it.
  const { descriptor, close } = state;
  expect([state, descriptor, descriptor.lineage[0], close, close.successor].map(listMembers)).toEqual(
    [
      logletStateSchema,
      descriptorSchema,
      lineageEntrySchema,
      closeRecordSchema,
      closeRecordSchema.shape.successor,
    ].map(({ shape }) => listMembers(shape)),
  );
  const { states, received } = await decode(encode([stored(state)]));
  expect(states).toEqual([state]);
  expect(received.size).toBe(1);
});

const OPTIONAL_MEMBERS = Object.entries(logletStateSchema.shape).flatMap(([key, schema]) =>
  schema.type === 'optional' ? key : [],
);

test.each(OPTIONAL_MEMBERS)(
  'a copy without `%s` is not mistaken for a known copy that has it',
  async (key) => {
    // Damage is compared by identity, so it would keep any two copies apart.
    const { corrupt, ...undamaged } = createFullState();
    const full = key === 'corrupt' ? { ...undamaged, corrupt } : undamaged;
    const { [key]: _, ...without } = full;
    const descriptors = new Descriptors();
    let known: Pages = new Map();
    for (const state of [full, without, full]) {
      const { states, received } = await decode(encode([stored(state)], known), known, descriptors);
      expect(states).toEqual([state]);
      known = received;
    }
  },
);

test('equal copies from two servers share one object', async () => {
  const descriptors = new Descriptors();
  const bytes = encode(STATES.map(stored));
  const first = await decode(bytes, new Map(), descriptors);
  const second = await decode(bytes, new Map(), descriptors);
  expect(second.states.filter((state, at) => state !== first.states[at])).toEqual([]);
});

test.each<[string, Partial<LogletState>]>([
  ['a seal', { sealed: true }],
  ['an append', { localTail: 77n }],
  ['a commit', { knownCommitted: 77n }],
  ['a trim', { firstHeld: 77n }],
  ['an activation', { activatedAt: 77 }],
  ['damage', { corrupt: [{ from: 1n, to: 2n }] }],
])('a later inventory reports %s and resends only that page', async (_, change) => {
  const { received } = await decode(encode(STATES.map(stored)));
  const changed = STATES.with(-1, { ...LAST, ...change });
  const bytes = encode(changed.map(stored), received);
  expect((await decode(bytes, received)).states).toEqual(changed);
  expect(bytes.toString().split('"rows"')).toHaveLength(2);
});

test.each<[string, Partial<LogletState>]>([
  ['seal', { sealed: false }],
  ['tail', { localTail: 77n }],
  ['commit', { knownCommitted: 77n }],
  ['trim', { firstHeld: 77n }],
  ['tail at the seal', { tailAtSeal: 77n }],
  ['activation', { activatedAt: 777 }],
  ['check', { checkedTo: 77n }],
  ['role', { later: true }],
  ['stripe', { stripe: { index: 1, count: 2 } }],
  ['damage', { corrupt: [{ from: 1n, to: 2n }] }],
  ['end', { close: { ...CLOSE, end: 77n } }],
  ['accepted loss', { close: { ...CLOSE, lossAccepted: true } }],
  [
    'successor',
    { close: { ...CLOSE, successor: { ...CLOSE.successor, logletId: LAST.descriptor.logletId } } },
  ],
  [
    'nodeset',
    { close: { ...CLOSE, successor: { ...CLOSE.successor, nodeset: CLOSE.successor.nodeset.slice(1) } } },
  ],
])('the copies of two servers stay distinct if their %s differs', async (_, change) => {
  const descriptors = new Descriptors();
  for (const state of [CLOSED, { ...CLOSED, ...change }, CLOSED])
    expect((await decode(encode([stored(state)]), new Map(), descriptors)).states).toEqual([state]);
});

test('servers that hold different subsets of a log each decode to their own loglets', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(fc.subarray(STATES), { minLength: 3, maxLength: 3 }), async (servers) => {
      const descriptors = new Descriptors();
      for (const states of servers)
        expect((await decode(encode(states.map(stored)), new Map(), descriptors)).states).toEqual(states);
    }),
    { numRuns: 3 },
  );
});

test('a known page has `checkedTo` only if this request verified its entries', async () => {
  const checked = STATES.map((state) => ({ ...state, checkedTo: state.localTail }));
  const partly = checked.with(-1, LAST);
  let known: Pages = new Map();
  for (const states of [checked, STATES, checked, partly, STATES]) {
    const found = await decode(encode(states.map(stored), known), known);
    expect(found.states).toEqual(states);
    known = found.received;
  }
  expect(encode(checked.map(stored), known).toString()).not.toContain('"rows"');
});

test('a descriptor that no longer matches its digest is sent even if its page is known', async () => {
  const { received } = await decode(encode([stored(LAST)]));
  const descriptor = Buffer.from(toJson({ ...LAST.descriptor, createdAt: 1 }));
  const { states } = await decode(encode([{ ...stored(LAST), descriptor }], received), received);
  expect(states).toMatchObject([{ descriptorDigest: LAST.descriptorDigest, descriptor: { createdAt: 1 } }]);
});

test('rejects a row whose descriptor fails its digest, and a page that the client does not hold', async () => {
  const bytes = encode([stored(LAST)]);
  const { chainDigest } = LAST.descriptor;
  const altered = bytes.subarray(9).toString().replace(chainDigest, '0'.repeat(64));
  const { received } = await decode(bytes);
  for (const invalid of [encodeRecord(PAGE, [Buffer.from(altered)]), encode([stored(LAST)], received)])
    await expect(decode(invalid)).rejects.toSatisfy((error) => isPortError(error, 'corrupt'));
});
