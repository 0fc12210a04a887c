import { test } from 'vitest';
import { upgradeUnderLoad } from '../support/compat/upgrade.ts';

test('a cluster of the last release is upgraded under load and loses nothing', () =>
  upgradeUnderLoad('file'));
