import { test } from 'vitest';
import { LAST_RELEASE, upgradeUnderLoad } from '../support/compat/upgrade.ts';

test('a cluster of the last release is upgraded under load and loses nothing', () =>
  upgradeUnderLoad(LAST_RELEASE, 'file'));
