import { crc32c } from '../../../src/core/codec/common.ts';
import { DrError, isPortError } from '../../../src/core/errors.ts';
import { type LogletId, serverId } from '../../../src/core/ids.ts';
import type { Entry } from '../../../src/core/native/chain.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import { openStore, openStoreReadOnly } from '../../../src/log/server/lmdb/open.ts';
import { LogServerNode } from '../../../src/log/server/node.ts';
import { systemClock } from '../../../src/system/machine.ts';
import { CLUSTER, openLoglet, random, value } from '../contract/logServerWorld.ts';

export interface CopyState {
  readonly firstHeld: number;
  readonly localTail: number;
  readonly sealed: boolean;
  readonly activated: boolean;
}

/** Everything that a store says about itself. */
export interface Testimony {
  readonly copies: Record<string, CopyState>;
  readonly damaged: string[];
  /** The number of correct entries that the store served of each loglet. */
  readonly served: Record<string, number>;
}

export interface StoreRequest {
  readonly dataDir: string;
  /** The highest tail that each loglet ever had. */
  readonly tails: Readonly<Record<string, number>>;
}

/** One line of a report. A report consists of several lines, because damage can kill the process. */
export type ReportLine =
  | { readonly wrong: string }
  | { readonly testimony: Testimony }
  | { readonly refused: string }
  | { readonly failed: string };

const DEAD = { self: 'test', isAlive: async () => false };

export async function openNode(dataDir: string, format = false): Promise<LogServerNode> {
  const identity = { serverId: serverId('s1'), clusterId: CLUSTER, location: 'region/zone' };
  const store = await openStore({ ...identity, dataDir, format, owner: DEAD, random });
  return new LogServerNode({ store, clock: systemClock, random, connect: () => undefined, software: 'test' });
}

/** The payload names its place, so that an entry is wrong at any other place. */
export function expectedEntry(logletId: string, position: number, bytes: number): Entry {
  const payload = Buffer.alloc(bytes, `${position}:${logletId.slice(-12)};`);
  return { position: BigInt(position), payload, crc: crc32c(payload) };
}

/**
 * Questions a data directory three times: offline, as a server, and as a restarted server. Before the
 * restart, the server fills new loglets, which would overwrite any entries that it has misplaced.
 */
export async function reportStore(request: StoreRequest, say: (line: ReportLine) => void): Promise<void> {
  const attempt = (action: () => Promise<void>) =>
    action().catch((error: unknown) =>
      say(error instanceof DrError ? { refused: error.code } : { failed: String(error) }),
    );
  await attempt(async () => {
    const reader = await openStoreReadOnly(request.dataDir, DEAD);
    await question(reader, request, say).finally(reader.close);
  });
  for (const isFirst of [true, false])
    await attempt(async () => {
      const node = await openNode(request.dataDir);
      try {
        await question(node, request, say);
        if (isFirst) for (let count = 0; count < 3; count += 1) await fillNewLoglet(node);
      } finally {
        await node.stop();
      }
    });
}

async function fillNewLoglet(node: LogServerNode): Promise<void> {
  const { logletId } = await openLoglet([node]);
  const entries = Array.from({ length: 5 }, (_, position) => expectedEntry(logletId, position, 20));
  value(await node.store({ logletId, entries, knownCommitted: 5n }));
}

async function question(
  store: Pick<LogServer, 'inventory' | 'read'>,
  { tails }: StoreRequest,
  say: (line: ReportLine) => void,
): Promise<void> {
  const testimony: Testimony = { copies: {}, damaged: [], served: {} };
  for (const [logletId, tail] of Object.entries(tails))
    testimony.served[logletId] = await countServed(store, logletId as LogletId, tail, say);
  for await (const item of store.inventory()) {
    if (item.item === 'damaged') testimony.damaged.push(item.logletId);
    if (item.item !== 'loglet' || !(item.state.descriptor.logletId in tails)) continue;
    const { descriptor, firstHeld, localTail, sealed, activatedAt } = item.state;
    testimony.copies[descriptor.logletId] = {
      firstHeld: Number(firstHeld),
      localTail: Number(localTail),
      sealed,
      activated: activatedAt !== undefined,
    };
  }
  say({ testimony });
}

async function countServed(
  store: Pick<LogServer, 'read'>,
  logletId: LogletId,
  tail: number,
  say: (line: ReportLine) => void,
): Promise<number> {
  let served = 0;
  for (let position = 0; position <= tail; position += 1) {
    const from = BigInt(position);
    const answer = await store.read({ logletId, from, to: from + 1n, uncommitted: true }).catch((error) => {
      if (!isPortError(error, 'corrupt')) throw error;
    });
    if (!answer?.ok) continue;
    const [{ payload }] = answer.value.entries;
    const { payload: expected } = expectedEntry(logletId, position, Math.max(20, payload.length));
    if (position < tail && Buffer.compare(payload, expected) === 0) served += 1;
    else say({ wrong: `position ${position} of ${logletId} is "${Buffer.from(payload).subarray(0, 20)}"` });
  }
  return served;
}
