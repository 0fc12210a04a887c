import type { Readable } from 'node:stream';
import type { Storage } from '@google-cloud/storage';
import { request as send } from 'undici';
import { parseJson } from '../../../core/codec/json.ts';
import { readServiceReply } from '../../../system/input.ts';
import { withOutsideDispatcher } from '../../../system/proxyDispatcher.ts';

interface GcsRequest {
  readonly url: string;
  readonly isAnonymous: boolean;
  readonly request: {
    readonly method: 'GET' | 'POST';
    readonly headers?: Readonly<Record<string, string>>;
    readonly body?: Readable;
    readonly signal: AbortSignal;
  };
}

/** Sends a request with the SDK's credentials, and returns the text of the reply. Its errors have the form of the SDK's. */
export async function requestGcs(
  storage: Storage,
  { url, isAnonymous, request }: GcsRequest,
): Promise<string> {
  if (isAnonymous)
    return await withOutsideDispatcher(url, async (dispatcher) => {
      const { statusCode, body } = await send(url, { ...request, dispatcher });
      return await readReply(statusCode, body);
    });
  const { status, data } = await storage.authClient.request<Readable>({
    ...request,
    url,
    responseType: 'stream',
    validateStatus: () => true,
  });
  return await readReply(status, data);
}

async function readReply(status: number, reply: Readable): Promise<string> {
  const body = (await readServiceReply(reply)).toString();
  if (status >= 200 && status < 300) return body;
  const { message = body, errors } = parseError(body);
  throw Object.assign(new Error(message), { code: status, errors });
}

/** A proxy may answer with text instead of the API's JSON. */
function parseError(body: string): { readonly message?: string; readonly errors?: unknown } {
  try {
    return (parseJson(body) as { error?: object }).error ?? {};
  } catch {
    return {};
  }
}
