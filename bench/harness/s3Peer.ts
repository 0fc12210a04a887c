import { randomBytes } from 'node:crypto';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { launchGateway } from '../../test/support/s3/gateway.ts';
import { findGateway } from '../../test/support/s3/packages.ts';
import type { Setting } from './benchmark.ts';
import { locateInstalled, readVersion } from './programs.ts';

export interface S3Peer {
  readonly endpoint: string;
  readonly region: string;
  readonly bucket: string;
  readonly client: S3Client;
  /** The CA of a server that uses TLS. */
  readonly caFile?: string;
}

export interface SandboxS3 extends S3Peer {
  /** Flags for `sandbox up`. */
  readonly flags: readonly string[];
}

/**
 * The server shares its cores with the programs that are measured. By default, it logs and tracks every
 * request, and runs hundreds of threads.
 */
const FOR_SHARED_CORES = `rgw_thread_pool_size = 4
debug_rgw = 0/0
debug_rgw_access = 0/0
[global]
debug_osd = 0/0
debug_objclass = 0/0
debug_objecter = 0/0
osd_enable_op_tracker = false
`;

export function s3Missing(): string[] {
  return findGateway() === undefined
    ? ['Ceph is missing: run .ci/install-s3, and the benchmark, as root']
    : [];
}

/**
 * Creates a bucket on a real S3 server on loopback, and puts the server's credentials into the environment of
 * this process and its children.
 */
export async function startS3({ defer, uses }: Setting): Promise<SandboxS3> {
  const { connection, stop } = await launchGateway(undefined, FOR_SHARED_CORES);
  defer(stop);
  uses('Ceph', await readVersion('chroot', findGateway()?.root ?? '', '/usr/bin/radosgw', '--version'));
  const { endpoint, region, accessKeyId, secretAccessKey } = connection;
  const credentials = { accessKeyId, secretAccessKey };
  exportCredentials(credentials);
  // vlog-dr disables the SDK's own checksums, so the peer must disable them too for a fair comparison.
  const checksums = {
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  } as const;
  const client = new S3Client({ endpoint, region, forcePathStyle: true, credentials, ...checksums });
  defer(async () => client.destroy());
  const bucket = `bench-${randomBytes(6).toString('hex')}`;
  await client.send(new CreateBucketCommand({ Bucket: bucket }));
  const flags = ['--repo', `s3://${bucket}/dr`, '--repo-endpoint', endpoint, '--repo-region', region];
  return { endpoint, region, bucket, client, flags };
}

/** Like `startS3`, but starts MinIO with a certificate from a private CA. */
export async function startS3WithTls({ defer, uses }: Setting): Promise<S3Peer> {
  const { startMinio } = await import('../../test/support/s3/minio.ts');
  const { options, credentials, client, newBucket, stop } = await startMinio();
  defer(stop);
  uses('MinIO', await readVersion(locateInstalled('minio'), '--version'));
  exportCredentials(credentials);
  return { ...options, client, bucket: await newBucket() };
}

function exportCredentials(credentials: Record<'accessKeyId' | 'secretAccessKey', string>): void {
  process.env.AWS_ACCESS_KEY_ID = credentials.accessKeyId;
  process.env.AWS_SECRET_ACCESS_KEY = credentials.secretAccessKey;
}
