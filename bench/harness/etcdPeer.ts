import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Client, credentials, loadPackageDefinition, type ServiceError } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import type { Setting } from './benchmark.ts';
import { findProgram, ROOT, readVersion } from './programs.ts';

/** Records the version of etcd. Throws if etcd is not installed. */
export async function requireEtcd({ uses }: Setting): Promise<void> {
  if (findProgram('etcd') === undefined) throw new Error('etcd is missing: apt-get install etcd-server');
  uses('etcd', await readVersion('etcd', '--version'));
}

type Call = (request: object, done: (error: ServiceError | null) => void) => void;

/** A gRPC client. As in etcd's own clients, all calls share one HTTP/2 connection. */
export class EtcdClient {
  readonly #client: Client & Record<'Txn', Call>;

  constructor(endpoint: string) {
    const definition = loadSync(join(ROOT, 'bench', 'harness', 'etcd.proto'));
    const { etcdserverpb } = loadPackageDefinition(definition) as unknown as {
      etcdserverpb: {
        KV: new (target: string, secure: object) => Client & Record<'Txn', Call>;
      };
    };
    this.#client = new etcdserverpb.KV(new URL(endpoint).host, credentials.createInsecure());
  }

  /** Writes all values in one transaction, and resolves when a majority of members has them on disk. */
  async putAll(entries: readonly (readonly [key: string, value: Uint8Array])[]): Promise<void> {
    const success = entries.map(([key, value]) => ({ requestPut: { key: Buffer.from(key), value } }));
    await promisify(this.#client.Txn.bind(this.#client))({ success });
  }

  close(): void {
    this.#client.close();
  }
}
