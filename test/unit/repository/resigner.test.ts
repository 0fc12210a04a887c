import { S3Client } from '@aws-sdk/client-s3';
import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { Resigner } from '../../../src/repository/backends/s3/resigner.ts';

const KEY = { accessKeyId: 'key', secretAccessKey: 'secret' };
const TEMPORARY = { ...KEY, sessionToken: 'token' };

async function sign(credentials, name, { headers = {}, signingService = 's3' } = {}) {
  const signer = await new S3Client({ region: 'eu-west-1', credentials: { ...credentials } }).config.signer();
  const request = {
    method: 'PUT',
    protocol: 'http:',
    hostname: 'localhost',
    path: `/bucket/${name}`,
    query: { 'x-id': 'PutObject' },
    headers: { host: 'localhost', 'user-agent': 'test', 'x-amz-content-sha256': sha256(name), ...headers },
  };
  return await signer.sign(request, { signingDate: new Date(1e12), signingService });
}

test.each([KEY, TEMPORARY])("gives another object the SDK's signature", async (credentials) => {
  const resigner = Resigner.from(await sign(credentials, 'first'), credentials);
  const second = await sign(credentials, 'a/second.json');
  expect(resigner.authorize(second)).toBe(second.headers.authorization);
});

test.each([
  { accessKeyId: 'new' },
  { secretAccessKey: 'new' },
  { sessionToken: 'new' },
  { sessionToken: undefined },
])('declines after the credentials have changed to %o', async (change) => {
  expect(Resigner.from(await sign(TEMPORARY, 'first'), { ...TEMPORARY, ...change })).toBeUndefined();
});

test.each([{ signingService: 's3express' }, { headers: { 'x-amz-meta-note': 'two  spaces' } }])(
  'declines a request with %o',
  async (options) => {
    expect(Resigner.from(await sign(KEY, 'first', options), KEY)).toBeUndefined();
  },
);
