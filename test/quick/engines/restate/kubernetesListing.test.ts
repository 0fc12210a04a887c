import { mkdir, truncate, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { delimiter, join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterEach, expect, test, vi } from 'vitest';
import { MIB } from '../../../../src/core/quantities.ts';
import { KubernetesApi } from '../../../../src/engines/hosts/kubernetes/api.ts';
import { discover } from '../../../../src/engines/restate/nodes/discoverPods.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { directoryForTest, listenForTest } from '../../../support/loopback.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

afterEach(() => void vi.unstubAllEnvs());

/** Returns the kubeconfig of an API server whose listings never end. */
function serveEndlessListings(onPage: (count: number) => void): Promise<string> {
  let count = 0;
  return serve((_, response) => {
    count += 1;
    onPage(count);
    const page = { items: [{ metadata: { name: `item-${count}` } }], metadata: { continue: `${count}` } };
    response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(page));
  });
}

async function serve(answer: RequestListener): Promise<string> {
  const { port } = await listenForTest(createServer(answer));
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

test.each([200, 500])('refuses an oversized reply with status %i', async (status) => {
  const kubeconfig = await serve((_, response) => response.writeHead(status).write(Buffer.alloc(33 * MIB)));
  const api = await KubernetesApi.open({ namespace: 'shop', kubeconfig });
  await expect(api.pods()).rejects.toThrow('larger than 32 MiB');
});

test('refuses a reply that is nested too deeply', async () => {
  const kubeconfig = await serve((_, response) =>
    response.writeHead(200, { 'content-type': 'application/json' }).end('['.repeat(MIB)),
  );
  const api = await KubernetesApi.open({ namespace: 'shop', kubeconfig });
  await expect(api.pods()).rejects.toThrow('nested more than 256 levels');
});

test('lists pods in pages, so that a large namespace stays below the limit of a reply', async () => {
  const answer = vi.fn<RequestListener>((_, response) =>
    response.writeHead(200, { 'content-type': 'application/json' }).end('{"items":[]}'),
  );
  const api = await KubernetesApi.open({ namespace: 'shop', kubeconfig: await serve(answer) });
  await api.pods();
  expect(answer.mock.calls[0][0].url).toContain('limit=100');
});

test.each(['KUBECONFIG', 'HOME'])('refuses an oversized kubeconfig that %s leads to', async (variable) => {
  const home = await directoryForTest();
  const file = join(home, '.kube', 'config');
  await mkdir(join(home, '.kube'));
  await writeFile(file, '');
  await truncate(file, 5 * MIB);
  vi.stubEnv('HOME', home);
  vi.stubEnv('KUBECONFIG', variable === 'HOME' ? undefined : [await serve(() => {}), file].join(delimiter));
  await expect(KubernetesApi.open({ namespace: 'shop' })).rejects.toThrow('larger than 4 MiB');
});

test('merges the files that KUBECONFIG lists', async () => {
  const other = join(await directoryForTest(), 'config');
  await writeFile(other, JSON.stringify({ contexts: [{ name: 'other', context: { cluster: 'test' } }] }));
  vi.stubEnv('KUBECONFIG', [await serve(() => {}), other].join(delimiter));
  expect((await KubernetesApi.open({ namespace: 'shop' })).context).toBe('test');
  expect((await KubernetesApi.open({ namespace: 'shop', context: 'other' })).context).toBe('other');
});

test('sends the preconditions of a deletion', async () => {
  let sent: unknown;
  const kubeconfig = await serve(async (request, response) => {
    sent = await json(request);
    response.writeHead(200, { 'content-type': 'application/json' }).end('{}');
  });
  const api = await KubernetesApi.open({ namespace: 'shop', kubeconfig });
  await api.deletePod({ metadata: { name: 'restate-0', uid: 'first' } });
  expect(sent).toEqual({ preconditions: { uid: 'first' } });
});
