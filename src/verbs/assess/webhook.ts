import type { Cli, Clusters, Endpoints, Files } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { messageOf } from '../../core/errors.ts';

/** What begins or ends to be wrong, as `backup --follow` and `assess --watch` tell it to an address. */
export interface AlarmMessage {
  readonly event: 'alarm' | 'cleared';
  /** A kind of alarm of `backup --follow`, or the code of a finding. */
  readonly code: string;
  readonly logId: string | null;
  readonly message: string;
}

const TRIES = 5;
const FIRST_PAUSE_MS = 1_000;
/** While the address is silent. What is older is of no use any more. */
const MOST_WAITING = 100;
/** For all that still waits when the command ends. */
const LAST_CHANCE_MS = 5_000;

/** `--webhook-file`: answers a function that takes alarms and returns at once. */
export async function openWebhook(
  app: Cli & Files & Clusters & Endpoints,
  options: Options,
  warn: (text: string) => void = app.reporter.warn,
): Promise<(alarm: AlarmMessage) => void> {
  const file = options.text('webhookFile');
  if (file === undefined) return () => {};
  const url = (await app.readText(file)).trim();
  // Whoever knows the address may post to it: it is never repeated.
  if (!/^https?:\/\/\S+$/.test(url) || !URL.canParse(url))
    throw usageError(`${file} must hold one address, http:// or https://, and nothing else.`);
  const webhook = new Webhook(app, { url, cluster: (await app.anyConfig()).cluster.name, warn });
  app.defer(() => webhook.end());
  return (alarm) => webhook.tell(alarm);
}

interface Receiver {
  readonly url: string;
  readonly cluster: string;
  readonly warn: (text: string) => void;
}

/** Sends alarms one after the other, beside the work. One that is not taken is said, and stops nothing. */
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

  /** What still waits is tried once more; a silent address does not hold up the end of the command. */
  async end(): Promise<void> {
    this.#ended.abort();
    const isSent = new AbortController();
    const late = this.#app.clock.sleep(LAST_CHANCE_MS, isSent.signal).then(
      () => this.#late.abort(new Error('the command had to end')),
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
            `The webhook did not take the ${event === 'alarm' ? 'alarm' : 'end of'} ${code}: ${messageOf(error)}`,
          );
        await clock.sleep(FIRST_PAUSE_MS * 2 ** (tries - 1), this.#ended.signal).catch(() => undefined);
      }
    }
  }
}
