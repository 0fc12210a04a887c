import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { discover } from '../../../../src/engines/restate/nodes/discoverPods.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { directoryForTest, listenForTest } from '../../../support/loopback.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

/** Returns the kubeconfig of an API server whose listings never end. */
async function serveEndlessListings(onPage: (count: number) => void): Promise<string> {
  let count = 0;
  const server = createServer((_, response) => {
    count += 1;
    onPage(count);
    const page = { items: [{ metadata: { name: `item-${count}` } }], metadata: { continue: `${count}` } };
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(page));
  });
  const { port } = await listenForTest(server);
  const cluster = { server: `http://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true };
  const config = {
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'test', user: {} }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  };
  const file = join(await directoryForTest(), 'config');
  await writeFile(file, JSON.stringify(config), { mode: 0o600 });
  return file;
}

test('an interrupt ends a Kubernetes listing that always has another page', async () => {
  const stop = new AbortController();
  const kubeconfig = await serveEndlessListings((count) => count === 30 && stop.abort());
  const context = { clock: new VirtualClock(), reporter: silentReporter, interrupt: stop.signal };
  await expect(discover({ namespace: 'shop', kubeconfig }, context)).rejects.toMatchObject({
    name: 'AbortError',
  });
});
