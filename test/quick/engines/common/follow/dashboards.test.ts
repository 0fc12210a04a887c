import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../../../../..');
const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');

test.each(['backup-alerts.yaml', 'standby-alerts.yaml', 'grafana.json'])(
  '%s queries only metrics that exist',
  (file) => {
    const code =
      read('src/engines/common/follow/metrics.ts') +
      read('src/engines/restate/standby/metrics.ts') +
      read('src/log/server/server.ts');
    const asked = new Set(read(`deploy/${file}`).match(/vlog_dr_[a-z_]+/g));
    expect(asked.size).toBeGreaterThan(5);
    // The source code names each metric without its prefix.
    const unknown = [...asked].filter((name) => !code.includes(name.replace(/^vlog_dr_(logserver_)?/, '')));
    expect(unknown).toEqual([]);
  },
);
