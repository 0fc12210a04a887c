import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { requireProgram } from '../programs.ts';
import { freePort, startServer, stopServer } from '../remote/processes.ts';
import { eventually } from '../restate.ts';

const SERVICE = new URL('../../../dist/bundle/restateService.js', import.meta.url).pathname;

export type Outside = Awaited<ReturnType<typeof startOutside>>;

/**
 * Starts the servers that outlive the cluster, at an address that containers can reach: the application, and
 * MinIO with the buckets `backups` and `snapshots`.
 */
export async function startOutside(dir: string) {
  const host = process.env.TEST_DOCKER_HOST_ADDRESS;
  const credentials = { AWS_ACCESS_KEY_ID: 'tests', AWS_SECRET_ACCESS_KEY: randomBytes(16).toString('hex') };
  const [storePort, servicePort] = [await freePort(), await freePort()];
  const store = `http://${host}:${storePort}`;
  const data = join(dir, 'minio');
  for (const bucket of ['backups', 'snapshots']) await mkdir(join(data, bucket), { recursive: true });
  const minio = [
    requireProgram('minio') ?? '',
    'server',
    '--quiet',
    '--address',
    `${host}:${storePort}`,
    data,
  ];
  const servers: ChildProcess[] = [
    startServer([process.execPath, SERVICE, String(servicePort)], join(dir, 'service.log')),
    startServer(minio, join(dir, 'minio.log'), {
      HOME: dir,
      MINIO_ROOT_USER: credentials.AWS_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: credentials.AWS_SECRET_ACCESS_KEY,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
    }),
  ];
  // The application listens only on loopback.
  const relay = createServer((client) => {
    const service = connect(servicePort, '127.0.0.1');
    client.on('error', () => service.destroy()).pipe(service);
    service.on('error', () => client.destroy()).pipe(client);
  });
  await once(relay.listen(0, host), 'listening');
  const stop = async (): Promise<void> => {
    relay.close();
    for (const server of servers) await stopServer(server);
  };
  try {
    await eventually('MinIO', async () => {
      return (await fetch(`${store}/minio/health/cluster`).catch(() => undefined))?.ok === true;
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return { store, credentials, service: `http://${host}:${(relay.address() as AddressInfo).port}`, stop };
}
