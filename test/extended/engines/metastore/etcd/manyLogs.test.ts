import { expect, test } from 'vitest';
import { Build, CHECKOUT } from '../../../../support/compat/build.ts';
import { rebuildManyLogs } from '../../../../support/manyLogs.ts';
import { needs } from '../../../../support/programs.ts';

const LOGS = 150;

// Without batches, each log costs more than 20 requests.
test.each(needs('etcd') ? ['file', 'etcd'] : ['file'])(
  'a rebuild of many logs batches its requests, and sends fewer than five per log (MetaStore: %s)',
  { timeout: 180_000 },
  async (metaStore) => {
    const requests = await rebuildManyLogs(new Build(CHECKOUT), { logs: LOGS, metaStore });
    const total = Object.values(requests).reduce((sum, count) => sum + count);
    expect(total, JSON.stringify(requests)).toBeLessThan(5 * LOGS);
  },
);
