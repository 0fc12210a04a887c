import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BlobServiceClient, StorageSharedKeyCredential } from '@azure/storage-blob';
import { freePorts } from '../../../src/system/network.ts';
import { requireProgram } from '../programs.ts';
import type { CloudService } from './service.ts';

export const ACCOUNT = 'backups';

export interface Azurite extends CloudService {
  readonly key: string;
  readonly client: BlobServiceClient;
}

/**
 * If the server closes an idle connection just as the SDK reuses it, the outcome of that write is unknown, and
 * a test gets another error than it expects. `azurite-blob` ignores this option, so all three services run.
 */
const KEEP_IDLE_CONNECTIONS = ['--blobKeepAliveTimeout', '3600'];

/** Starts Azurite in memory and on loopback, with an account of its own and without telemetry. */
export async function startAzurite(): Promise<Azurite> {
  const [port, queuePort, tablePort] = await freePorts(3);
  const ports = ['--blobPort', port, '--queuePort', queuePort, '--tablePort', tablePort].map(String);
  const key = randomBytes(32).toString('base64');
  const cwd = await mkdtemp(join(tmpdir(), 'vlog-dr-azurite-'));
  const flags = ['--disableTelemetry', '--inMemoryPersistence', '--skipApiVersionCheck', '--silent'];
  const child = spawn(
    process.execPath,
    [requireProgram('azurite') ?? '', ...flags, ...ports, ...KEEP_IDLE_CONNECTIONS],
    { cwd, env: { AZURITE_ACCOUNTS: `${ACCOUNT}:${key}` }, stdio: ['ignore', 'pipe', 'inherit'] },
  );
  const exited = once(child, 'exit');
  await new Promise<void>((resolve, reject) => {
    child.stdout.on('data', (text) => String(text).includes('successfully listening') && resolve());
    void exited.then(() => reject(new Error('Azurite exited before it listened')));
  });
  const endpoint = `http://127.0.0.1:${port}/${ACCOUNT}`;
  const client = new BlobServiceClient(endpoint, new StorageSharedKeyCredential(ACCOUNT, key));
  return {
    scheme: 'az',
    endpoint,
    key,
    client,
    env: { AZURE_STORAGE_ACCOUNT_KEY: key },
    wrongEnv: { AZURE_STORAGE_ACCOUNT_KEY: Buffer.from('a-wrong-key').toString('base64') },
    async newBucket() {
      const name = `test-${randomBytes(8).toString('hex')}`;
      await client.createContainer(name);
      return name;
    },
    async stop() {
      child.kill('SIGKILL');
      await exited;
      await rm(cwd, { recursive: true });
    },
  };
}
