import { createReadStream, existsSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { type Duplex, PassThrough, type Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  ApiException,
  CoreV1Api,
  KubeConfig,
  V1Pod,
  V1StatefulSet,
  V1Status,
} from '@kubernetes/client-node';
import type { KubernetesTarget } from '../../../config/config.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { DrError, ignorePortError, PortError, type PortFailure } from '../../../core/errors.ts';
import { explainLimit } from '../../../core/limits.ts';
import { TimedOut, withTimeout } from '../../../repository/backends/progress.ts';
import { readSecretFile } from '../../../system/input.ts';
import { checkPages, followTokens } from '../../../system/pages.ts';
import type { Streams } from '../driver.ts';
import { COMMAND_TIMEOUT_MS, type Outcome, OutputCollector } from '../program.ts';
import { createApiClient, type Sdk } from './transport.ts';

/** The part of a WebSocket that we use. The client's own type comes from a package without declarations. */
export interface Channel {
  on(event: 'close' | 'error', listener: () => void): unknown;
  terminate(): void;
  pause(): void;
  resume(): void;
  readonly bufferedAmount: number;
}

interface OpenOptions {
  /**
   * Without a usable kubeconfig, each call then fails with `denied`, so that commands that never call the API
   * work without credentials for it.
   */
  readonly isLazy?: boolean;
  /** Ends a long listing. */
  readonly interrupt?: AbortSignal | undefined;
}

const REQUEST_TIMEOUT_MS = 30_000;
/** A page stays below the limit of a reply even if its items have 300 KiB each. */
const PAGE_ITEMS = 100;
const FAILURES: Readonly<Record<number, PortFailure>> = {
  401: 'denied',
  403: 'denied',
  404: 'notFound',
  409: 'conflict',
};

/** The calls to the Kubernetes API that vlog-dr makes, in one namespace. Every call may throw `PortError`. */
export class KubernetesApi {
  readonly namespace: string;
  readonly #sdk: Sdk;
  readonly #target: KubernetesTarget;
  readonly #interrupt: AbortSignal | undefined;
  #loaded: KubeConfig | undefined;

  /** Throws `E_CONFIG` if there is no usable kubeconfig, unless it is opened lazily. */
  static async open(target: KubernetesTarget, options: OpenOptions = {}): Promise<KubernetesApi> {
    return new KubernetesApi(await import('@kubernetes/client-node'), target, options);
  }

  private constructor(sdk: Sdk, target: KubernetesTarget, { isLazy, interrupt }: OpenOptions) {
    this.#sdk = sdk;
    this.namespace = target.namespace;
    this.#target = target;
    this.#interrupt = interrupt;
    if (!isLazy) this.#loaded = loadConfig(sdk, target);
  }

  get #config(): KubeConfig {
    this.#loaded ??= loadConfig(this.#sdk, this.#target);
    return this.#loaded;
  }

  get #core(): CoreV1Api {
    return createApiClient(this.#sdk, this.#config, this.#sdk.CoreV1Api);
  }

  /** The name of the kubeconfig context in use, or `undefined` inside a pod. */
  get context(): string | undefined {
    const name = this.#config.getCurrentContext();
    return name === 'inClusterContext' ? undefined : name;
  }

  pod(name: string): Promise<V1Pod | undefined> {
    const request = { namespace: this.namespace, name };
    return callIfFound(`get pod ${name}`, () => this.#core.readNamespacedPod(request));
  }

  async pods(labelSelector?: string): Promise<V1Pod[]> {
    const request = { namespace: this.namespace, ...(labelSelector !== undefined && { labelSelector }) };
    return await listAll('list pods', this.#interrupt, (page) =>
      this.#core.listNamespacedPod({ ...request, ...page }),
    );
  }

  async statefulSets(): Promise<V1StatefulSet[]> {
    const apps = () => createApiClient(this.#sdk, this.#config, this.#sdk.AppsV1Api);
    const request = { namespace: this.namespace };
    return await listAll('list statefulsets', this.#interrupt, (page) =>
      apps().listNamespacedStatefulSet({ ...request, ...page }),
    );
  }

  createPod(body: V1Pod): Promise<V1Pod> {
    return call('create pod', () => this.#core.createNamespacedPod({ namespace: this.namespace, body }));
  }

  /** Fails with `conflict` if the pod has changed since it was read. */
  async setFinalizers({ metadata = {} }: V1Pod, finalizers: readonly string[]): Promise<void> {
    const { name = '', resourceVersion } = metadata;
    const body = [
      { op: 'replace', path: '/metadata/resourceVersion', value: resourceVersion },
      { op: 'add', path: '/metadata/finalizers', value: finalizers },
    ];
    await call(`patch pod ${name}`, () =>
      this.#core.patchNamespacedPod({ namespace: this.namespace, name, body }),
    );
  }

  /** Deletes exactly this pod, and never a later one with the same name. */
  async deletePod({ metadata = {} }: V1Pod, gracePeriodSeconds?: number): Promise<void> {
    const { name = '', uid = '' } = metadata;
    const body = { preconditions: { uid }, ...(gracePeriodSeconds !== undefined && { gracePeriodSeconds }) };
    const request = { namespace: this.namespace, name, body };
    await callIfFound(`delete pod ${name}`, () => this.#core.deleteNamespacedPod(request));
  }

  /** Whether our credentials allow a verb on a resource, such as `pods` or `pods/exec`. */
  async isAllowed(verb: string, path: string): Promise<boolean> {
    const [resource = '', subresource = ''] = path.split('/');
    const group = resource === 'statefulsets' ? 'apps' : '';
    const resourceAttributes = { namespace: this.namespace, verb, group, resource, subresource };
    const review = await call('review access', () =>
      createApiClient(this.#sdk, this.#config, this.#sdk.AuthorizationV1Api).createSelfSubjectAccessReview({
        body: { spec: { resourceAttributes } },
      }),
    );
    return review.status?.allowed === true;
  }

  /** Returns the last lines that a container logged. */
  readLog(name: string, container: string): Promise<string> {
    const request = { namespace: this.namespace, name, container, tailLines: 100 };
    return call(`read the log of pod ${name}`, () => this.#core.readNamespacedPodLog(request));
  }

  async exec(pod: string, container: string, command: string[], streams: Streams = {}): Promise<Outcome> {
    const subject = `exec in pod ${pod}`;
    const stop = (): void => channel.terminate();
    const [stdout, stderr] = [new OutputCollector(stop), new OutputCollector(stop)];
    const [received, sent] = [new PassThrough(), new PassThrough()];
    let status: V1Status | undefined;
    const onStatus = (reported: V1Status) => {
      status = reported;
    };
    const target = [this.namespace, pod, container] as const;
    const stdin = streams.inputFile === undefined ? null : sent;
    const channel: Channel = await call(subject, () =>
      new this.#sdk.Exec(this.#config).exec(...target, command, received, stderr, stdin, false, onStatus),
    );
    const timer = setTimeout(stop, COMMAND_TIMEOUT_MS);
    const closed = new Promise<void>((resolve) => channel.on('close', resolve));
    const forwarded = forward(received, streams.output ?? stdout, channel, timer);
    if (streams.inputFile !== undefined) void send(streams.inputFile, sent, channel, timer).catch(stop);
    await closed;
    clearTimeout(timer);
    received.end();
    sent.destroy();
    await forwarded;
    return {
      code: exitCode(status),
      stdout: stdout.text(subject),
      stderr: stderr.text(subject) || (status?.message ?? ''),
    };
  }

  /** Connects a stream to a port of a pod. The kubelet writes to `errors` if nothing listens there. */
  forward(pod: string, port: number, stream: Duplex, errors: Writable): Promise<Channel> {
    return call(`port-forward to pod ${pod}`, async () => {
      const forwarder = new this.#sdk.PortForward(this.#config);
      return (await forwarder.portForward(this.namespace, pod, [port], stream, errors, stream)) as Channel;
    });
  }
}

/** The client ignores back pressure in both directions, so `forward` and `send` apply it themselves. */
async function forward(
  from: PassThrough,
  to: Writable,
  channel: Channel,
  timer: NodeJS.Timeout,
): Promise<void> {
  for await (const chunk of from) {
    timer.refresh();
    channel.pause();
    await new Promise((resolve) => to.write(chunk, resolve));
    channel.resume();
  }
}

const MOST_BUFFERED_BYTES = 4 * 1024 * 1024;

/** It does not end the input, because older API servers take that for the end of the whole session. */
async function send(file: string, to: PassThrough, channel: Channel, timer: NodeJS.Timeout): Promise<void> {
  for await (const chunk of createReadStream(file)) {
    while (!to.destroyed && channel.bufferedAmount > MOST_BUFFERED_BYTES) await sleep(10);
    if (to.destroyed) return;
    timer.refresh();
    to.write(chunk);
  }
}

function loadConfig(sdk: Sdk, { kubeconfig, context }: KubernetesTarget): KubeConfig {
  const config = new sdk.KubeConfig();
  const invalid = (problem: string) =>
    new DrError('E_CONFIG', {
      message: `${problem} Kubernetes was not contacted.`,
      hint: 'Set KUBECONFIG, or check `kubeconfig` and `context` under `processControl`.',
    });
  try {
    const files = kubeconfig === undefined ? listDefaultFiles(sdk) : [kubeconfig];
    if (files.length === 0) config.loadFromDefault();
    for (const [index, file] of files.entries()) {
      const part = index === 0 ? config : new sdk.KubeConfig();
      part.loadFromString(readSecretFile(file));
      part.makePathsAbsolute(dirname(file));
      if (part !== config) config.mergeConfig(part);
    }
  } catch (error) {
    // The parser's error is not shown, because it quotes lines that may hold credentials.
    throw invalid(
      `Cannot read the kubeconfig${kubeconfig === undefined ? '' : ` ${kubeconfig}`}.${explainLimit(error)}`,
    );
  }
  // Without any configuration, the client invents a context for localhost:8080.
  if (config.getCurrentContext() === 'loaded-context') throw invalid('No kubeconfig was found.');
  // A pod has only its own cluster, so the same configuration file works there and on a workstation.
  if (context !== undefined && config.getCurrentContext() !== 'inClusterContext')
    config.setCurrentContext(context);
  if (config.getCurrentCluster() === null)
    throw invalid(`The kubeconfig has no usable context "${config.getCurrentContext() ?? ''}".`);
  return config;
}

/** Lists the files that the client's `loadFromDefault` would read without a limit. */
function listDefaultFiles(sdk: Sdk): string[] {
  const { KUBECONFIG } = process.env;
  if (KUBECONFIG) return KUBECONFIG.split(delimiter).filter((file) => file !== '');
  const home = sdk.findHomeDir();
  return home === null ? [] : [join(home, '.kube', 'config')].filter(existsSync);
}

async function call<T>(what: string, request: () => Promise<T>): Promise<T> {
  try {
    return await withTimeout(REQUEST_TIMEOUT_MS, request);
  } catch (error) {
    throw translate(what, error instanceof TimedOut ? new Error('the request timed out') : error);
  }
}

function callIfFound<T>(what: string, request: () => Promise<T>): Promise<T | undefined> {
  return ignorePortError(() => call(what, request), 'notFound');
}

/**
 * The cause is not attached, because a WebSocket's error refers to its request, which holds the credentials.
 */
function translate(what: string, error: unknown): PortError {
  if (error instanceof DrError)
    return new PortError('denied', { subject: what, message: `${error.message} ${error.hint}` });
  const reason = isApiException(error) ? statusMessage(error) : String((error as Error).message);
  const status = isApiException(error) ? error.code : Number(/server response: (\d+)/.exec(reason)?.[1]);
  // An API server that is down says nothing about the pods, so it is never reported as an unreachable
  // machine.
  return new PortError(FAILURES[status] ?? 'outcomeUnknown', { subject: what, message: reason });
}

function isApiException(error: unknown): error is ApiException<unknown> {
  return error instanceof Error && 'body' in error && 'code' in error && typeof error.code === 'number';
}

function statusMessage({ code, body }: ApiException<unknown>): string {
  try {
    return ((typeof body === 'string' ? parseJson(body) : body) as V1Status).message ?? `HTTP ${code}`;
  } catch {
    return `HTTP ${code}`;
  }
}

/** Returns `null` if the connection broke before the command ended. */
function exitCode(status: V1Status | undefined): number | null {
  if (status === undefined) return null;
  if (status.status === 'Success') return 0;
  return Number(status.details?.causes?.find(({ reason }) => reason === 'ExitCode')?.message) || 1;
}

async function listAll<Item extends { metadata?: { name?: string } }>(
  subject: string,
  interrupt: AbortSignal | undefined,
  list: (page: {
    limit: number;
    _continue?: string;
  }) => Promise<{ items: Item[]; metadata?: { _continue?: string } }>,
): Promise<Item[]> {
  const pages = followTokens(async (token) => {
    const { items, metadata } = await call(subject, () =>
      list({ limit: PAGE_ITEMS, ...(token && { _continue: token }) }),
    );
    return { items, last: items.at(-1)?.metadata?.name, next: metadata?._continue };
  });
  const all: Item[] = [];
  for await (const { items } of checkPages(subject, pages, interrupt)) all.push(...items);
  return all;
}
