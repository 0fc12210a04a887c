import { createCipheriv, createHash, randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import { GetObjectCommand, paginateListObjectsV2 } from '@aws-sdk/client-s3';
import { MIB } from './dataPeers.ts';
import type { S3Peer } from './s3Peer.ts';

const OBJECT_BYTES = 8 * MIB;
const CIPHER_CHUNK_BYTES = 65_536;

/**
 * Returns the CPU time that plain Node needs for the unavoidable steps of a check: to download and decrypt the objects
 * of a repository, and to decompress and hash the entries in `file`.
 */
export async function measureCheckFloor(s3: S3Peer, repository: string, file: string): Promise<number> {
  let cpuMs = await measureCpu(() => downloadAndDecrypt(s3, repository));
  for await (const entries of createReadStream(file, { highWaterMark: OBJECT_BYTES })) {
    const packed = brotliCompressSync(entries, { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } });
    const isCompressed = packed.length < 0.9 * entries.length;
    cpuMs += await measureCpu(() => {
      const bytes = isCompressed ? brotliDecompressSync(packed, { chunkSize: OBJECT_BYTES }) : entries;
      createHash('sha256').update(bytes).digest();
    });
  }
  return cpuMs;
}

async function downloadAndDecrypt({ client, bucket: Bucket }: S3Peer, repository: string): Promise<void> {
  const [key, nonce] = [randomBytes(32), randomBytes(12)];
  for await (const page of paginateListObjectsV2({ client }, { Bucket, Prefix: `${repository}/` }))
    for (const { Key } of page.Contents ?? []) {
      const { Body } = await client.send(new GetObjectCommand({ Bucket, Key }));
      const bytes = await Body.transformToByteArray();
      // This cipher costs the same in both directions.
      for (let at = 0; at < bytes.length; at += CIPHER_CHUNK_BYTES) {
        const cipher = createCipheriv('chacha20-poly1305', key, nonce, { authTagLength: 16 });
        cipher.update(bytes.subarray(at, at + CIPHER_CHUNK_BYTES));
        cipher.final();
      }
    }
}

async function measureCpu(work: () => unknown): Promise<number> {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}
