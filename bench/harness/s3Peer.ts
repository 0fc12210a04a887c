import { randomBytes } from 'node:crypto';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { launchGateway } from '../../test/support/s3/gateway.ts';
import { findGateway } from '../../test/support/s3/packages.ts';
import type { Setting } from './benchmark.ts';
import { HOW_TO_GET } from './programs.ts';

export interface S3Peer {
  readonly endpoint: string;
  readonly region: string;
  readonly bucket: string;
  readonly client: S3Client;
  /** Flags for `sandbox up`. */
  readonly flags: readonly string[];
}

/** RGW 20 rejects the uploads of restic over plain HTTP unless it accepts unsigned headers. */
const FOR_RESTIC = 'rgw_sigv4_insecure = true\n';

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
  return findGateway() === undefined ? [HOW_TO_GET.s3 ?? 's3'] : [];
}

/**
 * Creates a bucket on a real S3 server on loopback, and puts the server's credentials into the environment of
 * this process and its children. The benchmarks of a quick run share one server.
 */
export async function startS3(setting: Setting): Promise<S3Peer> {
  const { defer, quick, shared } = setting;
  const launch = async (owner: Setting) => {
    const gateway = await launchGateway(undefined, FOR_RESTIC + FOR_SHARED_CORES);
    owner.defer(gateway.stop);
    return gateway;
  };
  const { connection } = await (quick ? shared('s3', launch) : launch(setting));
  const { endpoint, region, accessKeyId, secretAccessKey } = connection;
  process.env.AWS_ACCESS_KEY_ID = accessKeyId;
  process.env.AWS_SECRET_ACCESS_KEY = secretAccessKey;
  const credentials = { accessKeyId, secretAccessKey };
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
