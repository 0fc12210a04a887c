import { Hash } from 'node:crypto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { canonicalJson, sha256 } from '../../../../src/core/canonical.ts';
import { digestChain } from '../../../../src/core/native/chainDigest.ts';

const segment = (index: number) => ({ index, logletId: `loglet é ${index}`, start: BigInt(index * 10) });
const SEGMENTS = Array.from({ length: 2_000 }, (_, index) => segment(index));

function chainWith(segments: readonly { readonly index: number }[], fields: object = {}) {
  return { logId: 'log', retired: [], segments, trimPoint: 0n, version: segments.length, ...fields };
}

afterEach(() => vi.restoreAllMocks());

describe('the digest of a chain', () => {
  test('equals the hash of its canonical JSON while the chain grows', () => {
    for (let length = 0; length <= 200; length += 1) {
      const chain = chainWith(SEGMENTS.slice(0, length));
      expect(digestChain(chain)).toBe(sha256(canonicalJson(chain)));
    }
  });

  const long = SEGMENTS.slice(0, 200);

  test.each([
    ['has another field before the segments', chainWith(long, { retired: ['store'] })],
    ['has an undefined field', chainWith(long, { frozen: undefined })],
    ['has a changed early segment', chainWith(long.with(5, { ...segment(5), start: 51n }))],
    ['is shorter', chainWith(long.slice(0, 70))],
    ['is trimmed', chainWith(long.slice(130))],
    ['has no other fields', { segments: long }],
  ])(
    'equals the hash of its canonical JSON if it shares segments with an earlier chain but %s',
    (_, chain) => {
      digestChain(chainWith(long));
      expect(digestChain(chain)).toBe(sha256(canonicalJson(chain)));
    },
  );

  test('equals the hash of its canonical JSON if a very long chain has unusual segments', () => {
    const sequencer = { serverId: 's"1', incarnation: 'é' };
    const usual = { end: 7n, kind: 'native', nodeset: [{ b: 1, a: 2 }], durability: {}, sequencer };
    const changes = [
      {},
      { snapshotRequired: false },
      { snapshotRequired: undefined, copies: [] },
      { loss: { from: 1n } },
      { sequencer: { ...sequencer, stripes: [] } },
      { sequencer: { serverId: 's1', stripes: [] } },
      ...Object.keys(usual).map((key) => ({ [key]: undefined })),
    ];
    const toSegment = (_, index) => ({ ...segment(index), ...usual, ...changes[index % changes.length] });
    const chain = chainWith(Array.from({ length: 4_300 }, toSegment));
    expect(digestChain(chain)).toBe(sha256(canonicalJson(chain)));
  });

  test('hashes a linear amount of text for all versions of a growing chain', () => {
    const update = vi.spyOn(Hash.prototype, 'update');
    const hashedBy = (versions: number): number => {
      update.mockClear();
      for (let length = 1; length <= versions; length += 1) digestChain(chainWith(SEGMENTS.slice(0, length)));
      return update.mock.calls.reduce((sum, [text]) => sum + text.length, 0);
    };
    const [few, many] = [hashedBy(200), hashedBy(2_000)];
    expect(few).toBeGreaterThan(0);
    expect(many).toBeLessThan(13 * few);
  });
});
