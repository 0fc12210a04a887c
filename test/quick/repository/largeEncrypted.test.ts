import { randomBytes } from 'node:crypto';
import { Decrypter, Encrypter } from 'age-encryption';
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
      expect(await decrypt(Buffer.from(encrypted.subarray(0, -lost)))).toContain('damaged');
    const opened = await decrypt(encrypted);
    expect(bytes.equals(Buffer.from(opened))).toBe(true);
  },
);

test.each([0, 1, 65_535, 65_536, 65_537, 131_072, 2 ** 24 + 1])(
  'the age library and vlog-dr read each other’s files of %i bytes',
  async (size) => {
    const { identity, recipient } = await newIdentity();
    const { encrypt, decrypt } = ageKeys(
      [(await newIdentity()).recipient, recipient],
      [{ identity, recipient }],
    );
    const [encrypter, decrypter] = [new Encrypter(), new Decrypter()];
    encrypter.addRecipient(recipient);
    decrypter.addIdentity(identity);
    const bytes = randomBytes(size);
    const pieces = [bytes.subarray(0, 9), bytes.subarray(9, 70_000), bytes.subarray(70_000)];
    expect(bytes.equals(await decrypter.decrypt(await encrypt(...pieces)))).toBe(true);
    expect(bytes.equals(await decrypt(await encrypter.encrypt(bytes)))).toBe(true);
  },
);

test('rejects a file whose chunks were changed, swapped, dropped or extended', async () => {
  const identity = await newIdentity();
  const { encrypt, decrypt } = ageKeys([identity.recipient], [identity]);
  const file = Buffer.from(await encrypt(randomBytes(3 * 65_536)));
  const [head, a, b, c] = [0, -3, -2, -1].map((at, index, all) =>
    file.subarray(at * 65_552, (all[index + 1] ?? file.length) * 65_552),
  );
  expect(await decrypt(Buffer.concat([head, a, b, c]))).toHaveLength(3 * 65_536);
  for (const parts of [
    [head],
    [head, a, b],
    [head, b, a, c],
    [head, a, c],
    [file, Buffer.alloc(16)],
    [file, c],
  ])
    expect(await decrypt(Buffer.concat(parts))).toContain('damaged');
  for (const at of [head.length - 20, head.length - 1, head.length, file.length - 17, file.length - 1])
    expect(await decrypt(file.map((byte, index) => byte ^ Number(index === at)))).toContain('damaged');
});
