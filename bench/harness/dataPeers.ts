import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DeleteObjectsCommand, paginateListObjectsV2 } from '@aws-sdk/client-s3';
import { parse, stringify } from 'yaml';
import { newIdentity } from '../../src/repository/signed/age.ts';
import { PrivateKey } from '../../src/repository/signed/key.ts';
import type { BenchCluster } from './cluster.ts';
import type { S3Peer } from './s3Peer.ts';

export const MIB = 2 ** 20;

/** A bucket that holds repositories under different names. */
export interface Storage {
  readonly label: string;
  /** The `repository` section of a configuration. */
  describe(name: string): object;
  remove(name: string): Promise<void>;
}

export function inBucket({ client, bucket: Bucket, endpoint, region, caFile }: S3Peer): Storage {
  return {
    label: 'on S3',
    describe: (name) => ({ url: `s3://${Bucket}/${name}`, endpoint, region, caFile }),
    remove: async (name) => {
      for await (const { Contents = [] } of paginateListObjectsV2(
        { client },
        { Bucket, Prefix: `${name}/` },
      )) {
        const Objects = Contents.map(({ Key }) => ({ Key }));
        if (Objects.length > 0) await client.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }));
      }
    },
  };
}

/** Writes a copy of the cluster's configuration with a repository of its own, and returns its path. */
export async function configureRepository(
  cluster: Pick<BenchCluster, 'dir' | 'config'>,
  storage: Pick<Storage, 'describe'>,
  name: 'plain' | 'encrypted',
): Promise<string> {
  const base = join(cluster.dir, `${name}-${randomBytes(4).toString('hex')}`);
  const repository = {
    ...storage.describe(name),
    ...(name === 'encrypted' && { keys: await createKeys(base) }),
  };
  const settings = parse(await readFile(cluster.config, 'utf8')) as object;
  await writeFile(`${base}.yaml`, stringify({ ...settings, repository, stateDir: `${base}.yaml.state` }));
  return `${base}.yaml`;
}

async function createKeys(base: string): Promise<object> {
  const { key, pem } = PrivateKey.generate();
  const { identity, recipient } = await newIdentity();
  await writeFile(`${base}.pem`, pem, { mode: 0o600 });
  await writeFile(`${base}.age`, identity, { mode: 0o600 });
  return { trusted: [key.text], file: `${base}.pem`, recipients: [recipient], identity: `${base}.age` };
}
