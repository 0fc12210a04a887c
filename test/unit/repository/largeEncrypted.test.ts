import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';

test.each([0, 2 ** 20 + 1, 2 ** 21, 2 ** 24 + 5])(
  'decrypts %i bytes that were encrypted in slices',
  async (size) => {
    const identity = await newIdentity();
    const { encrypt, decrypt } = ageKeys([identity.recipient], [identity]);
    const bytes = randomBytes(size);
    const encrypted = (await encrypt?.(bytes.subarray(0, -7), bytes.subarray(-7))) ?? bytes;
    for (const lost of [1, 16, 65_552])
      expect(await decrypt(encrypted.subarray(0, -lost))).toContain('damaged');
    const opened = await decrypt(encrypted);
    expect(bytes.equals(Buffer.from(opened))).toBe(true);
  },
);
