import { createHash } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { dirname, join } from 'node:path';
import { ManagedIdentityCredential } from '@azure/identity';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { withLimitedReplies } from '../../../src/repository/backends/azureTokens.ts';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';

afterEach(() => void vi.unstubAllEnvs());

const TOKEN = 'issued-token';
const EXPIRY = '2100-01-01T00:00:00Z';

interface Login {
  readonly scheme: string;
  /** The settings with which the SDK asks only `issuer` for its credentials. */
  env(issuer: string, file: string): Record<string, string | undefined>;
  file(issuer: string): string;
  prepare?(home: string): Promise<void>;
  readonly reply: string;
}

const NO_AWS_KEYS = {
  AWS_ACCESS_KEY_ID: undefined,
  AWS_SECRET_ACCESS_KEY: undefined,
  AWS_PROFILE: undefined,
  AWS_EC2_METADATA_DISABLED: 'true',
};

const LOGINS: Record<string, Login> = {
  "AWS's single sign-on": {
    scheme: 's3',
    env: (issuer, file) => ({
      ...NO_AWS_KEYS,
      HOME: dirname(file),
      AWS_CONFIG_FILE: file,
      AWS_ENDPOINT_URL_SSO: issuer,
    }),
    file: () =>
      '[default]\nsso_start_url=start\nsso_region=us-east-1\nsso_account_id=1\nsso_role_name=backup\n',
    async prepare(home) {
      const cache = join(home, '.aws/sso/cache');
      await mkdir(cache, { recursive: true });
      const name = `${createHash('sha1').update('start').digest('hex')}.json`;
      await writeFile(join(cache, name), JSON.stringify({ accessToken: 'session', expiresAt: EXPIRY }));
    },
    reply: JSON.stringify({
      roleCredentials: {
        accessKeyId: TOKEN,
        secretAccessKey: 'secret',
        sessionToken: 'session',
        expiration: Date.parse(EXPIRY),
      },
    }),
  },
  "AWS's STS": {
    scheme: 's3',
    env: (issuer, file) => ({
      ...NO_AWS_KEYS,
      AWS_CONFIG_FILE: `${file}.absent`,
      AWS_SHARED_CREDENTIALS_FILE: `${file}.absent`,
      AWS_ENDPOINT_URL_STS: issuer,
      AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/backup',
      AWS_WEB_IDENTITY_TOKEN_FILE: file,
    }),
    file: () => 'identity',
    reply:
      '<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>' +
      `<AccessKeyId>${TOKEN}</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>` +
      `<SessionToken>session</SessionToken><Expiration>${EXPIRY}</Expiration>` +
      '</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>',
  },
  "Google's OAuth": {
    scheme: 'gs',
    env: (_, file) => ({
      GOOGLE_APPLICATION_CREDENTIALS: file,
      GOOGLE_CLOUD_PROJECT: 'project',
      METADATA_SERVER_DETECTION: 'none',
    }),
    file: (issuer) =>
      JSON.stringify({
        type: 'external_account_authorized_user',
        client_id: 'client',
        client_secret: 'secret',
        refresh_token: 'refresh',
        token_url: issuer,
      }),
    reply: JSON.stringify({ access_token: TOKEN, expires_in: 3_600 }),
  },
};

async function serve(answer: RequestListener): Promise<string> {
  return `http://127.0.0.1:${(await listenForTest(createServer(answer))).port}`;
}

describe.each(Object.entries(LOGINS))('%s', (_, login) => {
  /** Writes an object with the credentials of `issue`, and returns the authorization that the store received. */
  async function putWith(issue: RequestListener): Promise<string | undefined> {
    const issuer = await serve(issue);
    const file = join(await directoryForTest(), 'credentials.json');
    await writeFile(file, login.file(issuer));
    await login.prepare?.(dirname(file));
    for (const [name, value] of Object.entries(login.env(issuer, file))) vi.stubEnv(name, value);
    let authorization: string | undefined;
    const endpoint = await serve((request, response) => {
      authorization = request.headers.authorization;
      request.resume().on('end', () => response.end());
    });
    const repository = await openBackend({ url: `${login.scheme}://bucket`, endpoint });
    onTestFinished(() => repository.close());
    await repository.put('a', Buffer.of(1));
    return authorization;
  }

  test('uses the credentials that a service issues', async () => {
    expect(await putWith((_, response) => response.end(login.reply))).toContain(TOKEN);
  });

  test.each([200, 400])('refuses an endless reply of that service with status %i', async (status) => {
    const put = putWith((_, response) => response.writeHead(status).write(Buffer.alloc(2 * MIB, ' ')));
    await expect(put).rejects.toThrow('The reply is larger than 1 MiB');
  });
});

test("limits the replies of Azure's managed identity", async () => {
  const issue = vi.fn<RequestListener>((_, response) =>
    response.end(JSON.stringify({ access_token: TOKEN, expires_on: Date.parse(EXPIRY) / 1_000 })),
  );
  issue.mockImplementationOnce((_, response) => void response.write(Buffer.alloc(2 * MIB, ' ')));
  // With these settings, the SDK contacts only the stand-in.
  vi.stubEnv('IDENTITY_ENDPOINT', await serve(issue));
  vi.stubEnv('IDENTITY_HEADER', 'secret');
  const credential = withLimitedReplies((options) => new ManagedIdentityCredential(options));
  const scope = 'https://storage.azure.com/.default';
  await expect(credential.getToken(scope)).rejects.toThrow('The reply is larger than 1 MiB');
  expect(await credential.getToken(scope)).toMatchObject({ token: TOKEN });
});
