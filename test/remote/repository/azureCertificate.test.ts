import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { replaceFile } from '../../../src/system/files.ts';
import { makeCertificates } from '../../support/etcdTls.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';

/** Imitates Azure's login and its storage. A token is the fingerprint of the client's certificate. */
async function startAzure(dir: string, { isEndless = false } = {}) {
  const { files } = await makeCertificates(dir);
  const tokens: string[] = [];
  const tls = { cert: await readFile(files.cert), key: await readFile(files.key) };
  const server = createServer(tls, async (request, response) => {
    const issuer = `https://${request.headers.host}/adfs`;
    if (request.url.includes('openid-configuration')) {
      const endpoints = {
        authorization_endpoint: issuer,
        token_endpoint: `${issuer}/token`,
        jwks_uri: issuer,
      };
      return void response.end(JSON.stringify({ issuer, ...endpoints }));
    }
    if (request.url.startsWith('/adfs/token')) {
      if (isEndless) return void response.write(Buffer.alloc(2 * MIB, ' '));
      const [header] = new URLSearchParams(await text(request)).get('client_assertion').split('.');
      const token = JSON.parse(Buffer.from(header, 'base64url').toString())['x5t#S256'];
      return void response.end(JSON.stringify({ access_token: token, token_type: 'Bearer', expires_in: 1 }));
    }
    tokens.push(Buffer.from(request.headers.authorization.split(' ')[1], 'base64url').toString('hex'));
    response.writeHead(202).end();
  });
  return { url: `https://127.0.0.1:${(await listenForTest(server)).port}`, tokens };
}

test('logs in to Azure with the client certificate that is now in its file', async () => {
  const dir = await directoryForTest();
  const { url, tokens } = await startAzure(dir);
  const file = join(dir, 'principal.pem');
  const renew = async () => {
    const request = 'req -x509 -newkey rsa:2048 -nodes -subj /CN=principal -keyout -';
    const { stdout: pem } = await promisify(execFile)('openssl', request.split(' '));
    await replaceFile(file, pem);
    return new X509Certificate(pem).fingerprint256.replaceAll(':', '').toLowerCase();
  };
  const first = await renew();
  // With these settings, the SDK contacts only the stand-in.
  const env = {
    AZURE_TOKEN_CREDENTIALS: 'EnvironmentCredential',
    AZURE_AUTHORITY_HOST: url,
    AZURE_TENANT_ID: 'adfs',
    AZURE_CLIENT_ID: 'client',
    AZURE_CLIENT_CERTIFICATE_PATH: file,
    NODE_TLS_REJECT_UNAUTHORIZED: '0',
  };
  vi.unstubAllEnvs();
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());

  const repository = await openBackend({ url: 'az://backups', endpoint: `${url}/account` });
  await repository.delete('k');
  expect(tokens).toEqual([first]);
  const second = await renew();
  await expect.poll(() => repository.delete('k').then(() => tokens.at(-1)), { timeout: 20_000 }).toBe(second);
});

test("refuses an endless reply of Azure's login", async () => {
  const { url } = await startAzure(await directoryForTest(), { isEndless: true });
  // With these settings, the SDK contacts only the stand-in.
  const env = {
    AZURE_TOKEN_CREDENTIALS: 'EnvironmentCredential',
    AZURE_AUTHORITY_HOST: url,
    AZURE_TENANT_ID: 'adfs',
    AZURE_CLIENT_ID: 'client',
    AZURE_CLIENT_SECRET: 'secret',
    NODE_TLS_REJECT_UNAUTHORIZED: '0',
  };
  vi.unstubAllEnvs();
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());

  const repository = await openBackend({ url: 'az://backups', endpoint: `${url}/account` });
  await expect(repository.delete('k')).rejects.toThrow('The reply is larger than 1 MiB');
});
