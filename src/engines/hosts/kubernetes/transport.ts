import { type IncomingMessage, request as sendHttp } from 'node:http';
import { request as sendHttps } from 'node:https';
import type { ApiConstructor, ApiType, KubeConfig, RequestContext } from '@kubernetes/client-node';
import { JsonGauge } from '../../../core/codec/json.ts';
import { readServiceReply } from '../../../system/input.ts';

export type Sdk = typeof import('@kubernetes/client-node');

/**
 * Like `KubeConfig.makeApiClient`, whose own HTTP library reads a reply of any size. Exec and port forwarding use
 * WebSockets, so their streams do not pass through here.
 */
export function createApiClient<Api extends ApiType>(
  sdk: Sdk,
  config: KubeConfig,
  Client: ApiConstructor<Api>,
): Api {
  const send = async (request: RequestContext) => {
    const response = await openResponse(request);
    const bytes = await readServiceReply(response);
    const headers = response.headers as Record<string, string>;
    if (headers['content-type']?.includes('json')) new JsonGauge().add(bytes.toString());
    const body = new sdk.SelfDecodingBody(Promise.resolve(bytes));
    return new sdk.ResponseContext(response.statusCode ?? 0, headers, body);
  };
  return new Client(
    sdk.createConfiguration({
      baseServer: new sdk.ServerConfiguration(config.getCurrentCluster()?.server ?? '', {}),
      authMethods: { default: config },
      httpApi: sdk.wrapHttpLibrary({ send }),
    }),
  );
}

/** The request's agent applies the certificates and the proxy of the kubeconfig. */
function openResponse(request: RequestContext): Promise<IncomingMessage> {
  const url = new URL(request.getUrl());
  const body = String(request.getBody() ?? '');
  // Node does not declare the length of a DELETE's body by itself, so the server would ignore its preconditions.
  const headers = {
    ...request.getHeaders(),
    'User-Agent': 'vlog-dr',
    'Content-Length': Buffer.byteLength(body),
  };
  const options = { method: request.getHttpMethod(), headers, agent: request.getAgent() };
  const send = url.protocol === 'https:' ? sendHttps : sendHttp;
  return new Promise((resolve, reject) => send(url, options, resolve).on('error', reject).end(body));
}
