import { createHash } from 'node:crypto';
import type { NodesetMember } from '../../src/core/durability.ts';
import { incarnation, logletId, serverId, storeId } from '../../src/core/ids.ts';
import { type Chain, extendChain, lastSegment, type Segment } from '../../src/core/native/chain.ts';
import { aChain } from './chains.ts';

/**
 * Chains that compress as badly as real ones can: every id is random, every loglet has a new sequencer
 * process, and nodesets are drawn from many servers. The same index always gives the same segment.
 */
const SERVERS = 30;
const BASE32 = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';

const noise = (seed: string): Buffer => createHash('sha512').update(seed).digest();

export function randomUuid(seed: string): string {
  const hex = noise(seed).toString('hex');
  return (
    `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-8${hex.slice(17, 20)}-` +
    `${hex.slice(20, 32)}`
  );
}

const MEMBERS = Array.from(
  { length: SERVERS },
  (_, number): NodesetMember => ({
    serverId: serverId(`server-${number}`),
    storeId: storeId(randomUuid(`store ${number}`)),
    location: `eu-west/zone-${number % 3}`,
  }),
);

function randomSegment(index: number, start: bigint): Segment {
  const bytes = noise(`segment ${index}`);
  const nodeset = [0, 1, 2].flatMap((zone) => MEMBERS[3 * (bytes.readUInt8(32 + zone) % 10) + zone] ?? []);
  const random = [...bytes.subarray(0, 21)].map((byte) => BASE32[byte % 32]).join('');
  return {
    index,
    logletId: logletId(`01K${BASE32[(index >> 10) % 32]}${BASE32[(index >> 5) % 32]}${random}`),
    kind: 'native',
    start,
    nodeset,
    durability: { kind: 'majority' },
    sequencer: {
      serverId: nodeset[0]?.serverId ?? serverId('s1'),
      incarnation: incarnation(randomUuid(`process ${index}`)),
    },
  };
}

const entriesIn = (index: number): bigint => BigInt(1 + noise(`length ${index}`).readUIntBE(0, 3));

/** Returns the first version of a generation, with the given number of segments. */
export function longChain(length: number, difference: Partial<Chain> = {}): Chain {
  let start = 0n;
  const segments = Array.from({ length }, (_, index): Segment => {
    const segment = randomSegment(index, start);
    start += entriesIn(index);
    return index === length - 1 ? segment : { ...segment, end: start };
  });
  return aChain({ segments, ...difference });
}

/** Returns the next version of a chain, with one more segment. */
export function longer(chain: Chain): Chain {
  const { index, start } = lastSegment(chain);
  return extendChain(chain, randomSegment(index + 1, start + entriesIn(index)), chain);
}
