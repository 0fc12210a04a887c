import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { toJson } from '../../../../src/core/codec/common.ts';
import {
  type Damaged,
  damagedBytes,
  damagedJson,
  damagedLines,
  shown,
} from '../../../support/fuzz/damage.ts';
import { type Document, documents, isRefusal, playbooks } from '../../../support/fuzz/documents.ts';

const all = [...(await documents()), ...(await playbooks())];

/**
 * Each playbook gets fewer runs, because all playbooks share one parser and together exercise it more than
 * any other.
 */
const runsOf = ({ name }: Document) => (name.startsWith('playbook ') ? 40 : 250);

function damaged({ form, sound }: Document): fc.Arbitrary<Damaged> {
  const text = Buffer.from(sound).toString();
  if (form === 'json') return damagedJson(text).map(shown);
  return (form === 'lines' ? damagedLines(text) : damagedBytes(sound)).map(shown);
}

/**
 * Returns the decoded content as one string, or `undefined` if the document was rejected. Throws if the
 * reader failed with an unexpected error.
 */
async function saying({ read, digest }: Document, bytes: Buffer): Promise<string | undefined> {
  try {
    const value = await read(bytes);
    if (value === undefined) return undefined;
    return digest ? toJson(value) : 'something';
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return undefined;
  }
}

test('the corpus covers many kinds of document, and each is accepted when intact', async () => {
  expect(all.map(({ name }) => name).length).toBeGreaterThan(18);
  for (const document of all) expect(await saying(document, Buffer.from(document.sound))).toBeDefined();
});

describe.each(all)('$name', (document) => {
  test('never crashes its reader when damaged, and any rejection has an error code', async () => {
    const sound = await saying(document, Buffer.from(document.sound));
    await fc.assert(
      fc.asyncProperty(damaged(document), async ({ bytes }) => {
        const said = await saying(document, bytes);
        // If a digest covers the document, a change to its meaning is never accepted.
        if (document.digest && said !== undefined) expect(said).toBe(sound);
      }),
      { numRuns: runsOf(document) },
    );
  });
});
