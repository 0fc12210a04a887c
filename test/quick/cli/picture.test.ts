import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type ChainFacts, chainPicture } from '../../../src/cli/picture/picture.ts';
import { pictureText } from '../../../src/cli/picture/text.ts';
import { chainFigure, listBlocks } from '../../../src/commands/assess/page/figures.ts';

/** A chain with segments of the given lengths, each with copies on s1 and s2. */
function chain(lengths: readonly number[], facts: Partial<ChainFacts> = {}): ChainFacts {
  let tail = 0n;
  const segments = lengths.map((length, index) => {
    const start = tail;
    tail += BigInt(length);
    const end = index === lengths.length - 1 ? null : tail;
    return { index, start, end, nodeset: ['s1', 's2'], holders: ['s1', 's2'] };
  });
  return { segments, trimPoint: 0n, tail, isWritable: true, lost: [], possiblyLost: [], ...facts };
}

const draw = (facts: ChainFacts) => pictureText(chainPicture(facts));
const row = (facts: ChainFacts, label: string) => draw(facts).find((line) => line.startsWith(`  ${label} `));
const page = (facts: ChainFacts) => chainFigure(chainPicture(facts)).text;

describe('the picture in the terminal', () => {
  it('shows the segments, the copies, the backup and the loss to scale', () => {
    const facts = chain([25, 30, 45], {
      isWritable: false,
      lost: [{ from: 90n, to: 100n }],
      possiblyLost: [{ from: 25n, to: 55n }],
      backup: { label: 'backup', upTo: 50n },
    });
    const segments = facts.segments.map((one) => (one.index === 1 ? { ...one, holders: [] } : one));
    expect(`\n${draw({ ...facts, segments }).join('\n')}`).toMatchInlineSnapshot(`
      "
        position     0              25                 55                         100
        segment      |0-------------|1-----------------|2----------------------------|
        s1           ###############...................#####################      ####
        s2           ###############...................#####################      ####
        backup       ===============================
        missing                     !!!!!!!!!!!!!!!!!!!                     XXXXXX
                     # copy   = backed up   . copy not available
                     ! only on unavailable copies   X lost"
    `);
  });

  it('shows the loss of one entry in a million', () => {
    expect(row(chain([1_000_000], { lost: [{ from: 500n, to: 501n }] }), 'missing')).toMatch(
      /^ {2}missing +X$/,
    );
  });

  it('does not present a lower bound as the tail', () => {
    expect(row(chain([10, 0], { tail: undefined }), 'position')).toMatch(/ 10\+$/);
    expect(row(chain([0], { tail: undefined }), 'position')).toContain('tail unknown');
  });

  it('starts at the trim point', () => {
    const facts = chain([10, 10, 10], { trimPoint: 15n });
    expect(row(facts, 'position')).toMatch(/^ {2}position +15 /);
    expect(row(facts, 'segment')).toMatch(/^ {2}segment +\|1-+\|2-+>$/);
  });

  it('still shows an unavailable server when there are too many servers to show them all', () => {
    const nodeset = Array.from({ length: 30 }, (_, index) => `s${index + 1}`);
    const segments = [{ index: 0, start: 0n, nodeset, holders: nodeset.slice(0, -1) }];
    const facts = chain([10], { segments });
    expect(row(facts, 's30')).toContain('....');
    expect(draw(facts).join('\n')).toContain('(16 more servers)');
  });

  it('fits 80 columns of ASCII for any chain', () => {
    const lengths = fc.array(fc.oneof(fc.nat(3), fc.maxSafeNat()), { minLength: 1, maxLength: 200 });
    fc.assert(
      fc.property(lengths, fc.boolean(), (all, isKnown) => {
        const facts = chain(all, { possiblyLost: isKnown ? [] : [{ from: 0n }] });
        for (const line of draw(facts)) expect(line).toMatch(/^[ -~]{0,80}$/);
      }),
    );
  });
});

describe('the picture in the HTML report', () => {
  const blocks = (facts: ChainFacts) => listBlocks(chainPicture(facts) ?? expect.unreachable());

  it('gives the open segment its share of the width', () => {
    const [first, last] = blocks(chain([55, 45]));
    expect(first?.right).toBeCloseTo(0.55 * 92);
    expect(last).toMatchObject({ left: first?.right, right: 100 });
  });

  it('groups the segments of a long chain without leaving any out', () => {
    const all = blocks(chain(Array(10_000).fill(10)));
    expect(all.length).toBeLessThan(70);
    expect(all.map(({ first }) => first)).toEqual([0, ...all.slice(0, -1).map(({ last }) => last + 1)]);
    expect(all.at(-1)).toMatchObject({ first: 9_999, last: 9_999 });
  });

  it('does not draw a stopped log as active', () => {
    expect(page(chain([10]))).toContain('class="active"');
    expect(page(chain([10], { isWritable: false }))).not.toContain('class="active"');
  });

  it('does not mark unreachable entries as lost', () => {
    const text = page(chain([10, 10], { possiblyLost: [{ from: 0n, to: 10n }] }));
    expect(text).toContain('class="unreadable"');
    expect(text).not.toContain('lost');
  });
});
