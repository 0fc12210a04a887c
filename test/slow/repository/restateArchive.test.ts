import { mkdtemp, readdir, readFile, rename, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { stringify } from 'yaml';
import { sha256 } from '../../../src/core/canonical.ts';
import { signedRepository } from '../../../src/engines/common/signing.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import type { HistoryWriter } from '../../../src/repository/restate/records/historyWriter.ts';
import { newIdentity } from '../../../src/repository/signed/age.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { runMain } from '../../support/inProcess.ts';
import { SampleArchive } from '../../support/restate/sampleArchive.ts';
import { appendUpTo, emptyHistory, keysWith } from '../../support/restateRecords.ts';

type Protection = 'plain' | 'signed' | 'encrypted';

/** A file repository with an archive, and the commands that read it. No node is running. */
class Stored {
  dir = '';
  sample = new SampleArchive();

  /**
   * The history has a base at 15, chunks of twenty records up to 41, the checkpoints 1 and 2, and batches of
   * ten records up to 71.
   */
  async create(protection: Protection): Promise<void> {
    this.dir = await mkdtemp(join(tmpdir(), 'vlog-dr-archive-'));
    const url = `file://${this.dir}/repository`;
    const keys = protection === 'plain' ? undefined : await this.#createKeys(protection === 'encrypted');
    const config = {
      driver: 'restate',
      cluster: { name: 'lab', fingerprint: '7' },
      addresses: [`unix:${this.dir}/node.sock`],
      metaStore: { kind: 'builtin' },
      repository: { url, keys },
      stateDir: 'state',
    };
    await writeFile(join(this.dir, 'vlog-dr.yaml'), stringify(config));
    const files = await openFileRepository(url, { create: true });
    this.sample = new SampleArchive(keys === undefined ? files : await signedRepository(files, keys));
    await this.sample.addSet(1);
    const writer = (await this.sample.archive.begin(emptyHistory(), 'a')) as HistoryWriter;
    for (const next of [21n, 41n, 51n, 61n, 71n]) {
      await appendUpTo(writer, next);
      if (next <= 41n) await writer.compact();
    }
    await this.sample.addBase(15);
  }

  async run(...args: string[]) {
    const { code, stdout } = await runMain([...args, '--json', '--config', join(this.dir, 'vlog-dr.yaml')]);
    return { code, ...JSON.parse(stdout) };
  }

  async listFiles(): Promise<string[]> {
    const entries = await readdir(join(this.dir, 'repository'), { recursive: true, withFileTypes: true });
    return entries.flatMap((entry) => (entry.isFile() ? [join(entry.parentPath, entry.name)] : []));
  }

  /** A signed object's file has the signature appended to its name. */
  async findFile(key: string): Promise<string> {
    return (await this.listFiles()).find((file) => file.includes(key)) ?? '';
  }

  /**
   * Damages or removes the newest object whose key contains `part` until the test ends, and returns its key.
   */
  async spoil(part: string, state: 'damaged' | 'missing'): Promise<string> {
    const key = (await keysWith(this.sample.repository, part)).at(-1) ?? '';
    const [file, saved] = [await this.findFile(key), join(this.dir, sha256(key))];
    const bytes = await readFile(file);
    await rename(file, saved);
    onTestFinished(() => rename(saved, file));
    const middle = bytes.length >> 1;
    bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle);
    if (state === 'damaged') await writeFile(file, bytes);
    return key;
  }

  async #createKeys(isEncrypted: boolean) {
    const { key, pem } = PrivateKey.generate();
    const [file, identityFile] = [join(this.dir, 'key.pem'), join(this.dir, 'identity')];
    await writeFile(file, pem, { mode: 0o600 });
    if (!isEncrypted) return { trusted: [key.text], file };
    const { identity, recipient } = await newIdentity();
    await writeFile(identityFile, identity, { mode: 0o600 });
    return { trusted: [key.text], file, recipients: [recipient], identity: identityFile };
  }
}

describe.each<Protection>(['plain', 'signed', 'encrypted'])(
  'a record archive in a %s repository',
  (protection) => {
    const stored = new Stored();
    beforeAll(() => stored.create(protection));
    afterAll(() => rm(stored.dir, { recursive: true }));

    test('is restorable, and is stored as the repository’s keys require', async () => {
      expect(await stored.run('backups', 'verify', '--data')).toMatchObject({
        code: 0,
        restate: { restorable: [{ from: 15, until: 71 }] },
      });
      for (const file of await stored.listFiles()) {
        expect(/\.[\w-]{86,}$/.test(file)).toBe(protection !== 'plain');
        expect((await readFile(file, 'latin1')).startsWith('age-encryption')).toBe(
          protection === 'encrypted',
        );
      }
    });

    test.each([
      ['chunk', '/logs/1/', 19],
      ['batch', 'a-0000000004.records', 51],
    ])('names a damaged %s, with the latest moment that can be restored', async (_, part, until) => {
      const key = await stored.spoil(part, 'damaged');
      expect(await stored.run('backups', 'verify', '--data')).toMatchObject({
        code: 3,
        restate: {
          problems: expect.arrayContaining([expect.objectContaining({ key, state: 'damaged' })]),
          restorable: [{ from: 15, until }],
        },
      });
      expect((await stored.run('restore', '--to', 'latest')).error).toMatchObject({
        code: 'E_NOT_RESTORABLE',
        context: { objects: expect.arrayContaining([key]), latestRestorable: until },
      });
    });

    test('prunes an old chunk that no base lists', async () => {
      const { bases } = stored.sample;
      for (const text of ['old', 'recent']) await bases.writeChunk(Buffer.from(text), sha256(text));
      const old = bases.chunkKey(sha256('old'));
      await utimes(await stored.findFile(old), 1, 1);
      const { restate } = await stored.run('backups', 'prune', '--apply', '--yes');
      expect(restate.deleted.filter((key: string) => key.endsWith('.chunk'))).toEqual([old]);
      expect(await stored.findFile(old)).toBe('');
    });
  },
);

describe('a record archive with a missing object', () => {
  const stored = new Stored();
  beforeAll(() => stored.create('signed'));
  afterAll(() => rm(stored.dir, { recursive: true }));

  test.each([
    ['chunk', '/logs/1/', { logId: '1', from: '21', to: '41' }, 19],
    ['batch', 'a-0000000004.records', { logId: '0', from: '51', to: '71' }, 51],
  ])(
    'names the records of a %s, with the latest moment that can be restored',
    async (_, part, records, until) => {
      const key = await stored.spoil(part, 'missing');
      const { restate } = await stored.run('backups', 'verify');
      expect(restate.restorable).toMatchObject([{ from: 15, until }]);
      expect(restate.problems[0]).toMatchObject({ state: 'missing', records });
      expect(key.startsWith(restate.problems[0].key)).toBe(true);
      expect((await stored.run('restore', '--to', '1970-01-01T00:00:00.065Z')).error.context).toEqual({
        objects: [restate.problems[0].key],
        latestRestorable: until,
      });
    },
  );

  test.each([
    ['newest checkpoint', '/checkpoints/'],
    ['start of a history', '/histories/'],
  ])('names the %s, and loses no moment', async (_, part) => {
    const key = await stored.spoil(part, 'missing');
    expect(await stored.run('backups', 'verify')).toMatchObject({
      code: 3,
      restate: { problems: [{ key, state: 'missing' }], restorable: [{ from: 15, until: 71 }] },
    });
  });

  test('names a snapshot’s chunk, without which nothing can be restored', async () => {
    const key = await stored.spoil('.chunk', 'missing');
    expect((await stored.run('restore', '--to', 'latest')).error.context).toEqual({
      objects: [key],
      latestRestorable: null,
    });
  });

  test('does not use a batch that was stored without the key', async () => {
    const key = (await keysWith(stored.sample.repository, 'a-0000000005.records'))[0] ?? '';
    const bytes = (await stored.sample.repository.get(key)) ?? Buffer.of();
    await stored.spoil(key, 'missing');
    const unsigned = join(stored.dir, 'repository', key);
    await writeFile(unsigned, bytes);
    onTestFinished(() => rm(unsigned));
    expect((await stored.run('backups', 'list')).archive.restorable).toMatchObject([{ until: 61 }]);
  });
});
