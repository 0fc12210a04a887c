import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { Setting } from './benchmark.ts';
import { type Cost, measureCost } from './cost.ts';
import { BUCKET, CountingS3 } from './countingS3.ts';
import { locateInstalled, type Ran, readVersion, runProgram } from './programs.ts';
import type { S3Peer } from './s3Peer.ts';

export type Restic = (...args: string[]) => Promise<Ran>;

/**
 * Creates a repository with restic's defaults, which compress, encrypt and authenticate the data. Each command
 * starts with an empty cache, as it would on a new machine.
 */
export async function initRestic({ dir, uses }: Setting, s3: S3Peer, prefix: string): Promise<Restic> {
  const program = locateInstalled('restic');
  uses('restic', await readVersion(program, 'version'));
  const env = {
    RESTIC_REPOSITORY: `s3:${s3.endpoint}/${s3.bucket}/${prefix}`,
    RESTIC_PASSWORD: randomBytes(16).toString('hex'),
    RESTIC_CACERT: s3.caFile,
  };
  const restic: Restic = async (...args) =>
    await runProgram(program, ['--cache-dir', await mkdtemp(join(dir, 'cache-')), ...args], { env });
  await restic('init');
  return restic;
}

/**
 * Measures `restic restore` of one file from a `CountingS3`. That server does not understand restic's uploads, so
 * the backup goes to a directory, which is then copied into the bucket.
 */
export async function measureResticRestore(
  setting: Setting,
  content: Iterable<Buffer>,
  compression: 'auto' | 'off',
): Promise<Cost> {
  const program = locateInstalled('restic');
  setting.uses('restic', await readVersion(program, 'version'));
  const s3 = await CountingS3.start(setting);
  const dir = await mkdtemp(join(setting.dir, 'restic-'));
  const original = join(dir, 'entries');
  const local = join(dir, 'repository');
  const restored = join(dir, 'restored');
  const env = { RESTIC_PASSWORD: randomBytes(16).toString('hex'), AWS_DEFAULT_REGION: s3.repository.region };
  const restic = (repository: string, ...args: string[]) =>
    runProgram(program, ['--no-cache', '--repo', repository, ...args], { env });
  await writeFile(original, content);
  await restic(local, 'init');
  await restic(local, 'backup', '--compression', compression, original);
  for (const file of await readdir(local, { recursive: true, withFileTypes: true })) {
    const path = join(file.parentPath, file.name);
    if (file.isFile()) s3.store.put(relative(local, path), await readFile(path), Date.now(), false);
  }
  await rm(local, { recursive: true });
  const bucket = `s3:${s3.repository.endpoint}/${BUCKET}`;
  const cost = await measureCost(() =>
    restic(bucket, 'restore', 'latest', '--no-lock', '--target', restored),
  );
  await runProgram('cmp', [original, join(restored, original)]);
  await rm(dir, { recursive: true });
  s3.store.clear();
  return cost;
}
