import '../../../src/lab/sandbox/restate/withResolvers.ts';
import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { createEndpointHandler, service } from '@restatedev/restate-sdk';
import { onTestFinished } from 'vitest';

const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz';

export function createSigningKey(): string {
  return String(generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }));
}

function formatPublicKey(pem: string): string {
  const bytes = Buffer.from(createPublicKey(pem).export({ format: 'jwk' }).x ?? '', 'base64url');
  let text = '';
  for (let n = BigInt(`0x${bytes.toString('hex')}`); n > 0n; n /= 58n) text = BASE58[Number(n % 58n)] + text;
  return `publickeyv1_${'1'.repeat(bytes.findIndex(Boolean))}${text}`;
}

/** Serves `signed/ping` until the test ends, only to callers that have this key. Returns its address. */
export async function serveSigned(pem: string): Promise<string> {
  const signed = service({ name: 'signed', handlers: { ping: async () => 'pong' } });
  const server = createServer(
    createEndpointHandler({ services: [signed], identityKeys: [formatPublicKey(pem)] }),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
