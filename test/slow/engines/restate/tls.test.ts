import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer, type Server } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { sha256 } from '../../../../src/core/canonical.ts';
import { listLoglets, NODES } from '../../../../src/core/restate/values.ts';
import { GrpcRestateCluster } from '../../../../src/engines/restate/restateCluster.ts';
import type { EtcdTls } from '../../../support/etcd.ts';
import { makeCertificates } from '../../../support/etcdTls.ts';
import { RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
let dir: string;
let certificates: EtcdTls;
let front: Server;
let address: string;

/** Starts a node behind a TLS proxy that requires a client certificate from its own authority. */
beforeAll(async () => {
  sandbox = await RestateSandbox.up('builtin');
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-tls-'));
  certificates = await makeCertificates(dir);
  const { ca, cert, key } = certificates.files;
  const [authority, certificate, secret] = await Promise.all([ca, cert, key].map((file) => readFile(file)));
  front = createServer(
    {
      ca: [authority ?? ''],
      cert: certificate,
      key: secret,
      requestCert: true,
      rejectUnauthorized: true,
      ALPNProtocols: ['h2'],
    },
    (socket) => {
      const node = connect(Number(new URL(sandbox.address('n1')).port), '127.0.0.1');
      socket.pipe(node).pipe(socket);
      socket.on('error', () => node.destroy());
      node.on('error', () => socket.destroy());
    },
  );
  front.on('tlsClientError', () => undefined);
  await new Promise<void>((resolve) => front.listen(0, '127.0.0.1', resolve));
  address = `https://127.0.0.1:${(front.address() as AddressInfo).port}`;
});
afterAll(async () => {
  front.close();
  await sandbox.down();
  await rm(dir, { recursive: true });
});

type Tls = ConstructorParameters<typeof GrpcRestateCluster>[0]['tls'];

/** Returns the cached keys that the node behind the proxy reports, or the reason why it did not answer. */
async function ask(tls: Tls): Promise<string> {
  const cluster = new GrpcRestateCluster({
    addresses: [address],
    requestTimeoutMs: 10_000,
    ...(tls && { tls }),
  });
  try {
    const answer = (await cluster.observe()).find((one) => one.address === address)?.answer;
    return answer?.kind === 'answered' ? `knows ${[...answer.caches.keys()].join()}` : `${answer?.reason}`;
  } finally {
    await cluster.close();
  }
}

test('a node answers over TLS only when the client has a certificate and trusts the authority', async () => {
  const { ca, client } = certificates;
  expect(await ask({ ca, ...client })).toContain(NODES);
  expect(await ask({ ca })).not.toContain('knows');
  expect(await ask({ ...client })).not.toContain('knows');
});

test('records are read over TLS with the client certificate', async () => {
  const tls = { ca: certificates.ca, ...certificates.client };
  const cluster = new GrpcRestateCluster({ addresses: [address], requestTimeoutMs: 10_000, tls });
  onTestFinished(() => cluster.close());
  // This node may lack any particular record, and all records of the loglets that were created before it joined.
  const ranges = listLoglets(await sandbox.chains()).map(({ logletId }) => ({
    logletId,
    from: 1n,
    to: 100n,
  }));
  const read = async ({ records }: Pick<GrpcRestateCluster, 'records'>, at: string) => {
    const batches = await Promise.all(ranges.map((range) => records.read(at, range)));
    return batches.flatMap((batch) => batch.records.map(({ body }) => sha256(body)));
  };
  const plain = await read(sandbox.cluster, sandbox.address('n1'));
  expect(plain).not.toEqual([]);
  expect(await read(cluster, address)).toEqual(expect.arrayContaining(plain));
});
