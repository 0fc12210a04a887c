import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { replaceFingerprint } from '../../../src/config/fingerprint.ts';
import { readText } from '../../../src/system/input.ts';

test.each(['utf8', 'utf16le'])(
  'replaces the fingerprint in a file that an editor has saved as %s',
  async (encoding) => {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    const file = join(dir, 'vlog-dr.yaml');
    await writeFile(file, "\ufeffcluster:\r\n  fingerprint: '17' # é\r\n", encoding);
    expect(await replaceFingerprint(file, 17n, 18n)).toBe(true);
    expect(await readText(file)).toBe("cluster:\r\n  fingerprint: '18' # é\r\n");
  },
);
