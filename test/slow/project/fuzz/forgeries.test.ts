import { beforeAll, expect, test } from 'vitest';
import { isPortError } from '../../../../src/core/errors.ts';
import { closed, keyOf, signedName, splitName } from '../../../../src/repository/signed/names.ts';
import { SignedRepository } from '../../../../src/repository/signed/signedRepository.ts';
import { copyOf, NEW, OLD, publicHalf, STRANGER, signedWorld } from '../../../support/forgeries.ts';
import type { MemoryRepository } from '../../../support/memory/repository.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';
import { collect } from '../../../support/snapshots.ts';

/** Set `VLOG_DR_CASES=100000` before a release. That run takes a few minutes. */
const CASES = Number(process.env.VLOG_DR_CASES ?? 3_000);
const SEED = Number(process.env.VLOG_DR_SEED ?? 1);

let below: MemoryRepository;
let names: readonly string[];
let truth: ReadonlyMap<string, string>;
beforeAll(async () => {
  below = (await signedWorld()).below;
  names = await collect(below.list(''));
  truth = new Map(
    await Promise.all(names.map(async (name) => [keyOf(name), await given(reader(below), name)] as const)),
  );
});

/**
 * Opens the repository with the private key, or with only the public key. The two verify signatures in
 * different ways.
 */
function reader(repository: MemoryRepository, isWriter = true): SignedRepository {
  return new SignedRepository(repository, { trusted: [publicHalf(NEW)], ...(isWriter && { own: NEW }) });
}

async function given(repository: SignedRepository, name: string): Promise<string> {
  try {
    const bytes = await repository.get(keyOf(name));
    return bytes === undefined ? 'nothing' : Buffer.from(bytes).toString('latin1');
  } catch (error) {
    if (!isPortError(error, 'corrupt')) throw error;
    return 'changed';
  }
}

/**
 * The number of rounds for which one reader is reused. The reuse checks that a later forgery cannot exploit
 * the names that the reader has cached.
 */
const OPENED_EVERY = 50;
const SIGNERS = [OLD, STRANGER] as const;

/** Returns a plausible key that is similar to `key`, for example of another version, log, cluster or kind. */
function likeAnother(key: string, random: SeededRandom): string {
  const [digit, other] = [String(random.below(10)), String(random.below(10))];
  const at = random.below(key.length);
  const changed = key.slice(0, at) + key.slice(at).replace(/\d/, digit);
  return random.below(2) === 0 ? changed : key.replace(/\/1\//, `/${other}/`);
}

/** Changes one character of a signature. The result may still decode to the same bytes. */
function almost(signature: string, random: SeededRandom): string {
  const at = random.below(2) === 0 ? signature.length - 1 : random.below(signature.length);
  const letter = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'.charAt(random.below(64));
  return signature.slice(0, at) + letter + signature.slice(at + 1);
}

function forgedName(random: SeededRandom): string {
  const name = pick(names, random);
  const key = random.below(3) === 0 ? keyOf(name) : likeAnother(keyOf(name), random);
  const known = splitName(pick(names, random))?.signature ?? '';
  const own = splitName(name)?.signature ?? '';
  switch (random.below(4)) {
    case 0:
      return key;
    case 1:
      return signedName(pick(SIGNERS, random), key);
    case 2:
      return `${key}.${known}`;
    default:
      return `${key}.${almost(own, random)}`;
  }
}

async function forgedContent(key: string, random: SeededRandom): Promise<Uint8Array> {
  const bytes = Buffer.from((await below.get(pick(names, random))) ?? []);
  switch (random.below(5)) {
    case 0:
      return bytes;
    case 1:
      return bytes.subarray(0, random.below(bytes.length));
    case 2:
      bytes[random.below(bytes.length)] = random.below(256);
      return bytes;
    case 3:
      return Buffer.concat(closed(pick(SIGNERS, random), key, bytes.subarray(0, random.below(bytes.length))));
    default:
      return Buffer.concat([bytes, bytes]);
  }
}

function pick<T>(from: readonly T[], random: SeededRandom): T {
  return from[random.below(from.length)] as T;
}

test(`none of ${CASES} forgeries is accepted: added objects are ignored, and replaced ones are detected`, async () => {
  const random = new SeededRandom(SEED);
  const copy = await copyOf(below);
  let repository = reader(copy);
  for (let round = 0; round < CASES; round += 1) {
    const isAdded = random.below(2) === 0;
    const name = isAdded ? forgedName(random) : pick(names, random);
    const before = await copy.get(name);
    if (isAdded && before !== undefined) continue;
    const content = await forgedContent(keyOf(name), random);
    if (round % OPENED_EVERY === 0) {
      repository = reader(copy, random.below(10) > 0);
      // Listing the repository loads the record of the objects that the old keys signed. Without that record
      // the reader would trust fewer objects. A different test covers that case.
      await collect(repository.list(''));
    }
    await copy.put(name, content);
    const said = `seed ${SEED}, round ${round}: ${name}`;
    const place = keyOf(name).replace(/[^/]*$/, '');
    const expected = [...truth.keys()].filter((key) => key.startsWith(place)).sort();
    const listed = await collect(repository.list(place));
    const found = await given(repository, name);
    if (isAdded) {
      expect(listed, said).toEqual(expected);
      expect(found, said).toBe(truth.get(keyOf(name)) ?? 'nothing');
    } else if (!name.includes('.entries')) {
      // Objects of entries are skipped, because their readers check them against the digest in the key.
      expect([truth.get(keyOf(name)), 'changed'], said).toContain(found);
    }
    if (before === undefined) await copy.delete(name);
    else await copy.put(name, before);
  }
});
