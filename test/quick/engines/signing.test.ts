import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { signedRepository } from '../../../src/engines/common/signing.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

test.each(['file', 'identity'])(
  'the error for a missing key (%s) points to a section of the docs that exists',
  async (lost) => {
    const trusted = [PrivateKey.generate().key.text];
    const opening = signedRepository(new MemoryRepository(), { trusted, [lost]: '/nowhere/key' });
    const { code, hint } = await opening.then(
      () => ({ code: 'none', hint: '' }),
      (error: { code: string; hint: string }) => error,
    );
    expect(code).toBe('E_CONFIG');
    const [, title = '', page = ''] = /"([^"]+)" in (docs\S+\.md)/.exec(hint) ?? [];
    expect(readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8')).toContain(`### ${title}\n`);
  },
);
