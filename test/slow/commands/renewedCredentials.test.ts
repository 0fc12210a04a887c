import { readFile, writeFile } from 'node:fs/promises';
import { createSecureServer } from 'node:http2';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { loadAnyConfig } from '../../../src/cli/configFile.ts';
import { HOUR_MS } from '../../../src/core/quantities.ts';
import { readCertificates } from '../../../src/engines/common/certificates.ts';
import { etcdOptions } from '../../../src/engines/common/credentials.ts';
import { listCertificateMetrics } from '../../../src/engines/common/follow/metrics.ts';
import { checkCertificates } from '../../../src/engines/doctor/certificates.ts';
import { restateClusterAt } from '../../../src/engines/restate/connect.ts';
import type { GrpcRestateCluster } from '../../../src/engines/restate/restateCluster.ts';
import { EtcdGateway } from '../../../src/log/metastore/etcd/gateway.ts';
import { makeCertificates } from '../../support/etcdTls.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';

const STATUS = { header: { cluster_id: '1', member_id: '2' }, version: '3.5.0' };

/**
 * Starts a server that requires a client certificate, and answers like etcd's gateway. `renew` replaces the
 * CA, both certificates and the password, on the server and in the client's files.
 */
async function startServer() {
  const dir = await directoryForTest();
  const passwordFile = join(dir, 'password');
  let password = '';
  const server = createSecureServer(
    { allowHTTP1: true, requestCert: true, rejectUnauthorized: true },
    async (request, response) => {
      if (request.url === '/v3/auth/authenticate')
        return void response.end(JSON.stringify({ token: JSON.parse(await text(request)).password }));
      const isValid = request.headers.authorization === password;
      response.writeHead(isValid ? 200 : 401);
      response.end(JSON.stringify(isValid ? STATUS : { message: 'etcdserver: invalid auth token' }));
    },
  );
  const { port, dropConnections } = await listenForTest(server);
  const renew = async () => {
    const { ca, files } = await makeCertificates(dir);
    server.setSecureContext({ ca, cert: await readFile(files.cert), key: await readFile(files.key) });
    password += 'x';
    await writeFile(passwordFile, password);
    dropConnections();
  };
  await renew();
  const tls = {
    caFile: join(dir, 'ca.pem'),
    certFile: join(dir, 'client.pem'),
    keyFile: join(dir, 'client.key'),
  };
  return { url: `https://127.0.0.1:${port}`, server, tls, passwordFile, renew };
}

const SOON = { timeout: 5_000 };

test('the etcd client uses a renewed CA, certificate and password', async () => {
  const { url, tls, passwordFile, renew } = await startServer();
  const config = {
    kind: 'etcd',
    endpoints: [url],
    prefix: '',
    username: 'dr',
    passwordFile,
    ...tls,
  } as const;
  const gateway = new EtcdGateway(etcdOptions(config, { requestTimeoutMs: 5_000 }));
  onTestFinished(() => gateway.close());
  expect(await gateway.status(url)).toMatchObject(STATUS);
  await renew();
  await expect.poll(() => gateway.status(url), SOON).toMatchObject(STATUS);
});

test('the Restate client uses a renewed CA and certificate for HTTP and for gRPC', async () => {
  const { url, server, tls, renew } = await startServer();
  const cluster = restateClusterAt(url, 5_000, { tls }) as GrpcRestateCluster;
  onTestFinished(() => cluster.close());
  let grpcCalls = 0;
  server.on('request', ({ headers }) => {
    if (headers['content-type'] === 'application/grpc') grpcCalls += 1;
  });
  const probe = async () => {
    grpcCalls = 0;
    await cluster.client.readDate(url).catch(() => undefined);
    const { status } = await cluster.client.dialer.request(url, {
      method: 'GET',
      path: '/',
      timeoutMs: 5_000,
    });
    return { status, hasGrpcArrived: grpcCalls > 0 };
  };
  expect(await probe()).toEqual({ status: 401, hasGrpcArrived: true });
  await renew();
  await expect.poll(probe, SOON).toEqual({ status: 401, hasGrpcArrived: true });
});

test('doctor and the metrics warn before the certificate of a server or of a file expires', async () => {
  const { url, tls } = await startServer();
  const dir = await directoryForTest();
  const file = join(dir, 'vlog-dr.yaml');
  await writeFile(
    file,
    JSON.stringify({ driver: 'restate', cluster: { name: 'c' }, addresses: [url], ...tls }),
  );
  const certificates = await readCertificates(await loadAnyConfig({ config: file }, {}, dir));
  const { host } = new URL(url);
  // The CA is valid for two days, and the other certificates for one.
  const after = (hours: number) => Date.now() + hours * HOUR_MS;
  const checks = (hours: number) =>
    checkCertificates(certificates, after(hours)).map(({ check, state }) => `${state} ${check}`);
  expect(checks(16)).toEqual(['ok Certificates']);
  expect(checks(21)).toEqual([`warning Certificate of ${tls.certFile}`, `warning Certificate of ${host}`]);
  expect(checks(40)).toEqual([
    `failed Certificate of ${tls.certFile}`,
    `warning Certificate of ${tls.caFile}`,
    `failed Certificate of ${host}`,
  ]);
  const [, soon] = listCertificateMetrics(certificates, after(21));
  expect(soon?.samples.map(({ value }) => value)).toEqual([1, 0, 1]);
});
