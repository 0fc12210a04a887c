import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { unattendedPrompter } from '../../../src/cli/terminal/prompter.ts';
import { assessAny } from '../../../src/commands/assess/command.ts';
import { draftConfig } from '../../../src/config/draft.ts';
import { nativeOnly, parseConfigText } from '../../../src/config/parse.ts';
import { logContext } from '../../../src/engines/native/cluster.ts';
import { connect } from '../../../src/engines/native/connect.ts';
import { snapshotBestEffort } from '../../../src/log/client/reconfigure/install.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { aChain } from '../../support/chains.ts';
import { CLUSTER_ID } from '../../support/cluster.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';
import { realClock } from '../../support/realClock.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

/** Shorter than the minute for which a patient request waits. */
const SOON = { timeout: 40_000 };

/** Connects to a native cluster whose bucket answers every request with `SlowDown`. */
async function connectThrottled(mode: 'best-effort' | 'required', interrupt?: AbortSignal) {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'test');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'test');
  onTestFinished(() => void vi.unstubAllEnvs());
  const store = createServer((request, response) => {
    request.resume();
    response.writeHead(503).end('<Error><Code>SlowDown</Code></Error>');
  });
  const logServer = createServer((request) => request.destroy());
  const dir = await directoryForTest();
  const url = 's3://backups/prod';
  const text = draftConfig({
    cluster: { name: 'prod', id: CLUSTER_ID },
    metaStore: { dir: join(dir, 'metastore') },
    logServers: [
      { id: 's1', url: `http://127.0.0.1:${(await listenForTest(logServer)).port}`, location: 'eu/a/r1' },
    ],
    repository: url,
  });
  const repository = { url, mode, endpoint: `http://127.0.0.1:${(await listenForTest(store)).port}` };
  const config = { ...nativeOnly(parseConfigText(text, 'vlog-dr.yaml')), stateDir: dir, repository };
  const warnings: string[] = [];
  const { connection, disconnect } = await connect(config, {
    clock: realClock,
    random: new SeededRandom(),
    version: '0',
    create: false,
    reporter: { ...silentReporter, warn: (message) => warnings.push(message) },
    prompter: unattendedPrompter,
    ...(interrupt && { interrupt }),
  });
  onTestFinished(disconnect);
  return { connection, warnings };
}

test('a reconfiguration does not wait for a throttled repository that is not required', SOON, async () => {
  const { connection, warnings } = await connectThrottled('best-effort');
  const { cluster } = connection;
  await cluster.policy.renew?.();
  const chain = aChain({ clusterId: CLUSTER_ID });
  await snapshotBestEffort(logContext(cluster, chain.logId), chain);
  expect(warnings).toEqual([expect.stringMatching(/is not in the repository: .*SlowDown/)]);
});

test('an assessment reports a throttled repository instead of waiting for it', SOON, async () => {
  const { connection } = await connectThrottled('best-effort');
  expect(JSON.stringify((await assessAny(connection)).findings)).toContain('SlowDown');
});

test(
  'a throttled repository that is required is awaited until the process is interrupted',
  SOON,
  async () => {
    const interrupt = AbortSignal.timeout(3_000);
    const { warnings } = await connectThrottled('required', interrupt);
    expect(interrupt.aborted).toBe(true);
    expect(warnings).toEqual([expect.stringContaining('is throttling requests')]);
  },
);
