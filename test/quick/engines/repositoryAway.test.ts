import { mkdtemp, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { createPrompter } from '../../../src/cli/terminal/prompter.ts';
import { draftConfig } from '../../../src/config/draft.ts';
import { nativeOnly, parseConfigText } from '../../../src/config/parse.ts';
import { connect } from '../../../src/engines/native/connect.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { ensureRepositoryIdentity } from '../../../src/repository/identity.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { CLUSTER_ID } from '../../support/cluster.ts';
import { realClock } from '../../support/realClock.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-away-'));
afterAll(() => rm(dir, { recursive: true }));

it('a client that connected during a repository outage binds loglets to the repository once it is back', async () => {
  const [place, away] = [join(dir, 'repository'), join(dir, 'away')];
  const repository = await openFileRepository(`file://${place}`, { create: true });
  const repositoryId = await ensureRepositoryIdentity(repository, { repositoryId: CLUSTER_ID, now: 1 });
  await rename(place, away);
  const text = draftConfig({
    cluster: { name: 'prod', id: CLUSTER_ID },
    metaStore: { dir: join(dir, 'metastore') },
    logServers: [{ id: 's1', url: 'http://127.0.0.1:1', location: 'eu/a/r1' }],
    repository: repository.url,
  });
  const warnings: string[] = [];
  const { connection, disconnect } = await connect(nativeOnly(parseConfigText(text, 'vlog-dr.yaml')), {
    clock: realClock,
    random: new SeededRandom(),
    version: '0',
    create: false,
    reporter: { ...silentReporter, warn: (message) => warnings.push(message) },
    prompter: createPrompter({ interactive: false, asker: () => Promise.reject(new Error('asked')) }),
  });
  const { policy } = connection.cluster;
  await policy.renew?.();
  expect([policy.snapshots, policy.snapshots]).toEqual([{ mode: 'off' }, { mode: 'off' }]);
  expect(warnings).toEqual([expect.stringContaining('cannot be used')]);
  await rename(away, place);
  await policy.renew?.();
  expect(policy.snapshots).toEqual({ mode: 'best-effort', repositoryId });
  await disconnect();
});
