import { createDefaultHttpClient, type HttpClient } from '@azure/core-rest-pipeline';
import type { AccessToken, TokenCredential } from '@azure/identity';
import { OverLimit } from '../../core/limits.ts';
import { readCredentialReply } from '../../system/input.ts';

/** A token is renewed this long before it expires, and is not sent during its last second. */
const BEFORE_EXPIRY_MS = { renewed: 120_000, unusable: 1_000 } as const;
const RETRY_MS = 3_000;

/**
 * Caches and renews tokens in place of the SDK. The SDK does not handle the failure of its own background
 * renewal, so a login outage that outlasts a token would end the process.
 */
export function withOwnRenewal(credential: TokenCredential): TokenCredential {
  let cached: { readonly audience: string; readonly token: AccessToken } | undefined;
  let triedAt = Number.NEGATIVE_INFINITY;

  const getToken: TokenCredential['getToken'] = async (scopes, options) => {
    const audience = JSON.stringify([scopes, options?.tenantId]);
    const renew = async (): Promise<AccessToken | null> => {
      triedAt = Date.now();
      const token = await credential.getToken(scopes, options);
      if (token !== null) cached = { audience, token };
      return token;
    };
    const now = Date.now();
    // A request with claims follows the refusal of the cached token.
    const token = cached?.audience === audience && !options?.claims ? cached.token : undefined;
    if (token === undefined || now >= token.expiresOnTimestamp - BEFORE_EXPIRY_MS.unusable)
      return await renew();
    // If the login keeps failing, the first request after the expiry reports it.
    if (now >= findRenewalTime(token) && Math.abs(now - triedAt) >= RETRY_MS) renew().catch(() => {});
    return token;
  };

  return {
    getToken: async (scopes, options) => {
      const current = await getToken(scopes, options);
      // The SDK sends a token that seems to have expired, and then asks again for the next request.
      return current && { token: current.token, expiresOnTimestamp: 0 };
    },
  };
}

function findRenewalTime({ expiresOnTimestamp, refreshAfterTimestamp }: AccessToken): number {
  return Math.min(refreshAfterTimestamp || expiresOnTimestamp, expiresOnTimestamp - BEFORE_EXPIRY_MS.renewed);
}

/**
 * Gives a credential an HTTP client that limits its replies. A policy would not do, because the SDK drops the
 * caller's policies for a managed identity.
 */
export function withLimitedReplies(
  create: (options: { httpClient: HttpClient }) => TokenCredential,
): TokenCredential {
  const client = createDefaultHttpClient();
  const streamResponseStatusCodes = new Set([Number.POSITIVE_INFINITY]);
  // The SDK replaces this error with its own, which does not name the limit.
  let refusal: OverLimit | undefined;
  const sendRequest: HttpClient['sendRequest'] = async (request) => {
    const { readableStreamBody: body, ...head } = await client.sendRequest({
      ...request,
      streamResponseStatusCodes,
    });
    try {
      return { ...head, request, ...(body && { bodyAsText: (await readCredentialReply(body)).toString() }) };
    } catch (error) {
      if (error instanceof OverLimit) refusal = error;
      throw error;
    }
  };
  const credential = create({ httpClient: { sendRequest } });
  return {
    getToken(...request) {
      const earlier = refusal;
      return credential.getToken(...request).catch((error: unknown) => {
        throw refusal === earlier ? error : refusal;
      });
    },
  };
}
