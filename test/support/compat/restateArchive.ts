import { spawn } from 'node:child_process';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { TaskPool } from '../../../src/system/concurrency.ts';
import { freePorts } from '../../../src/system/network.ts';
import { type Connection, launchGateway } from '../s3/gateway.ts';
import { type Operator, until } from './build.ts';
import type { Features } from './features.ts';
import { type Contents, post, postWhenReady, type RestateNode, startRestateNode } from './restateNode.ts';

/** Lets a release write the archive of a Restate cluster, with the version of Restate that it was tested on. */

/** The file `written.json` of a fixture. It maps each value of `restore --to` to the cluster's contents. */
export type WrittenContents = Record<string, Contents>;

const BUCKET = 'snapshots';

/**
 * Writes a base with partition snapshots, chunks, batches and a restore point. The three moments in
 * `written.json` need the chunks, the point's own records, and the last batches.
 */
export async function writeRestateArchive(operator: Operator, features: Features): Promise<void> {
  const { root } = operator.build;
  const [port] = await freePorts(1);
  const gateway = await launchGateway();
  const service = spawn(process.execPath, [join(root, 'dist/bundle/restateService.js'), String(port)]);
  const environment = process.env;
  let node: RestateNode | undefined;
  try {
    const s3 = gateway.connection;
    await createBucket(s3);
    process.env = {
      ...environment,
      AWS_ACCESS_KEY_ID: s3.accessKeyId,
      AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
      VLOG_DR_RESTATE_SERVER: findServer(root),
    };
    node = await startRestateNode(operator.dir, { s3, bucket: BUCKET, isEmpty: false });
    await postWhenReady(`${node.admin}/deployments`, { uri: `http://127.0.0.1:${port}` });
    await postWhenReady(`${node.ingress}/teller/version`);
    await writeHistory(operator, node, features);
  } finally {
    process.env = environment;
    service.kill();
    await node?.stop();
    await gateway.stop();
  }
}

async function writeHistory(operator: Operator, node: RestateNode, features: Features): Promise<void> {
  const bank = new Bank(node);
  const written: WrittenContents = {};
  await bank.work();
  const follower = operator.start('backup --follow --data --json');
  try {
    await until('the first base', async () => {
      if (follower.child.exitCode !== null) throw new Error(follower.output());
      return /"event": ?"base"/.test(follower.output());
    });
    await bank.work();
    await fillChunks(bank, join(operator.dir, 'repository'), features);
    await bank.work();
    const contents = await bank.read();
    written[new Date().toISOString()] = contents;

    await sleep(100);
    await bank.work();
    written.saved = await bank.read();
    await operator.run('restore-point create --name saved');

    await bank.work();
    written.latest = await bank.read();
    // `--to latest` may go back by a second.
    const wanted = Date.now() + 1_000;
    await until('the last records', async () => {
      await sleep(1_000);
      return (await operator.json('backups list')).archive?.restorable.at(-1)?.until > wanted;
    });
  } finally {
    await follower.stop();
  }
  await writeFile(join(operator.dir, 'written.json'), JSON.stringify(written));
}

/** Every call changes the state, so a restore that loses or repeats one has other contents. */
class Bank {
  readonly #node: RestateNode;
  #rounds = 0;
  #counted = 0;

  constructor(node: RestateNode) {
    this.#node = node;
  }

  /** Makes payments between the partitions, and starts an order that waits for an approval for ever. */
  async work(): Promise<void> {
    const { ingress } = this.#node;
    this.#rounds += 1;
    const transfers = [0, 1, 2, 3, 4, 5].map((index) => ({
      id: `payment-${this.#rounds}-${index}`,
      from: `customer-${index}`,
      to: `merchant-${index}`,
      delivery: 'call',
    }));
    for (const transfer of transfers) await post(`${ingress}/teller/transfer`, transfer);
    await post(`${ingress}/order/${this.#rounds}/run/send`, { transfer: transfers[0], waitFor: 'promise' });
    await until('the order', async () => (await post(`${ingress}/order/${this.#rounds}/status`)) !== null);
    await this.count(8, '');
  }

  async count(calls: number, body: string): Promise<void> {
    const keys = Array.from({ length: calls }, (_, index) => index % 8);
    await TaskPool.each(keys, 8, (key) => post(`${this.#node.ingress}/counter/${key}/add`, body));
    this.#counted += calls;
  }

  /** Waits until only the orders are unfinished, and checks the contents against the calls. */
  async read(): Promise<Contents> {
    const contents = await until('an idle cluster', async () => {
      const found = await this.#node.read();
      return found?.invocations.length === this.#rounds && found;
    });
    const counters = contents.state.filter(({ service_name }) => service_name === 'counter');
    const sum = counters.reduce((total, { value_utf8 }) => total + Number(value_utf8), 0);
    if (sum !== this.#counted) throw new Error(`The counters add up to ${sum}, not to ${this.#counted}.`);
    return contents;
  }
}

/** A follower copies its batches into chunks after 8 MiB, so these calls are padded with spaces. */
async function fillChunks(bank: Bank, repository: string, { hasChunkIndex }: Features): Promise<void> {
  await bank.count(17, ' '.repeat(500_000));
  await until('a chunk', () => hasChunk(repository, false));
  if (!hasChunkIndex) return;
  // A chunk has an index only if it holds no deployment, and if its records are below 16 KiB on average.
  await bank.count(270, ' '.repeat(32_000));
  await until('a chunk with an index', () => hasChunk(repository, true));
}

async function hasChunk(repository: string, needsIndex: boolean): Promise<boolean> {
  for (const name of await readdir(repository, { recursive: true })) {
    if (!/\/logs\/\d+\/[^/]+\.records$/.test(name)) continue;
    if (!needsIndex) return true;
    // The index ends with this mark, and is followed by a SHA-256.
    if ((await readFile(join(repository, name))).subarray(-36, -32).toString() === 'VLF1') return true;
  }
  return false;
}

async function createBucket(s3: Connection): Promise<void> {
  const client = new S3Client({
    endpoint: s3.endpoint,
    region: s3.region,
    forcePathStyle: true,
    credentials: s3,
  });
  await client.send(new CreateBucketCommand({ Bucket: BUCKET })).finally(() => client.destroy());
}

function findServer(root: string): string {
  const manifest = `@restatedev/restate-server-${process.platform}-${process.arch}/package.json`;
  return join(dirname(createRequire(join(root, 'package.json')).resolve(manifest)), 'bin/restate-server');
}
