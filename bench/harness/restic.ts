import { randomBytes } from 'node:crypto';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Setting } from './benchmark.ts';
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
