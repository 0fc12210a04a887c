import { createRequire } from 'node:module';
import { expect, test } from 'vitest';

test('the library can be loaded with require()', async () => {
  const { connect } = createRequire(import.meta.url)('vlog-dr');
  await expect(connect({ config: '/nowhere.yaml' })).rejects.toThrow('/nowhere.yaml');
});
