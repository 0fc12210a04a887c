import { messageOf } from '../core/errors.ts';
import { backOffMs, rest } from '../system/retry.ts';
import type { Cli, Clusters, Endpoints, Files } from './app.ts';
import { type Options, usageError } from './options.ts';

/** The start or end of a problem, as `backup --follow` and `assess --watch` post it to a webhook. */
export interface AlarmMessage {
  readonly event: 'alarm' | 'cleared';
  /** A kind of alarm of `backup --follow`, or the code of a finding. */
  readonly code: string;
  readonly logId: string | null;
  readonly message: string;
}

const TRIES = 5;
const FIRST_PAUSE_MS = 1_000;
/** The queue limit while the webhook is unreachable. Older alarms are no longer useful, and are dropped. */
const MOST_WAITING = 100;
/** The total time for sending the queued alarms when the command ends. */
const LAST_CHANCE_MS = 5_000;

/** Implements `--webhook-file`. Returns a function that queues an alarm without blocking. */
export async function openWebhook(
  app: Cli & Files & Clusters & Endpoints,
  options: Options<'assess' | 'backup'>,
  warn: (text: string) => void = app.reporter.warn,
): Promise<(alarm: AlarmMessage) => void> {
  const file = options.text('webhookFile');
  if (file === undefined) return () => {};
  const url = (await app.readText(file)).trim();
  // Anyone who knows the URL can post to it, so it is never printed.
  if (!/^https?:\/\/\S+$/.test(url) || !URL.canParse(url))
    throw usageError(`${file} must contain only one http:// or https:// URL.`);
  const webhook = new Webhook(app, { url, cluster: (await app.anyConfig()).cluster.name, warn });
  app.defer(() => webhook.end());
  return (alarm) => webhook.tell(alarm);
}

interface Receiver {
  readonly url: string;
  readonly cluster: string;
  readonly warn: (text: string) => void;
}

/** Sends alarms in order, in the background. An alarm that cannot be delivered causes a warning, and stops nothing. */
class Webhook {
  readonly #app: Cli & Files & Clusters & Endpoints;
  readonly #to: Receiver;
  readonly #waiting: AlarmMessage[] = [];
  readonly #ended = new AbortController();
  readonly #late = new AbortController();
  #sending: Promise<void> | undefined;

  constructor(app: Cli & Files & Clusters & Endpoints, to: Receiver) {
    this.#app = app;
    this.#to = to;
  }

  tell(alarm: AlarmMessage): void {
    this.#waiting.push(alarm);
    if (this.#waiting.length > MOST_WAITING) this.#waiting.shift();
    this.#sending ??= this.#sendAll();
  }

  /** Tries the queued alarms once more, with a timeout so that an unreachable webhook cannot block the exit. */
  async end(): Promise<void> {
    this.#ended.abort();
    const isSent = new AbortController();
    const late = this.#app.clock.sleep(LAST_CHANCE_MS, isSent.signal).then(
      () => this.#late.abort(new Error('the command was stopped')),
      () => undefined,
    );
    await this.#sending;
    isSent.abort();
    await late;
  }

  async #sendAll(): Promise<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift())
      await this.#send(next);
    this.#sending = undefined;
  }

  async #send({ event, code, logId, message }: AlarmMessage): Promise<void> {
    const { url, cluster, warn } = this.#to;
    const { ping, clock } = this.#app;
    const text = `${cluster}: ${event === 'alarm' ? '' : 'resolved: '}${message}`;
    const body = { schemaVersion: 1, cluster, event, code, logId, text, at: clock.now() };
    for (let tries = 1; ; tries += 1) {
      try {
        return await ping(url, { message: body, signal: this.#late.signal });
      } catch (error) {
        if (tries === TRIES || this.#ended.signal.aborted)
          return warn(
            `The webhook did not accept the ${event === 'alarm' ? 'alarm' : 'end of'} ${code}: ${messageOf(error)}`,
          );
        await rest(clock, backOffMs({ firstMs: FIRST_PAUSE_MS }, tries - 1), this.#ended.signal);
      }
    }
  }
}
