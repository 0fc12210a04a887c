import { grouped } from '../../../../core/compare.ts';
import type { Clock } from '../../../../system/ports.ts';
import { pollUntil } from '../../../../system/retry.ts';
import { urlOf } from '../../layout.ts';
import type { SandboxState } from '../../results.ts';
import { HttpApi, type HttpRequest, PATIENCE_MS, query, type Reply } from '../http.ts';
import {
  addPayment,
  type Book,
  type Ledger,
  listAccounts,
  nextRoute,
  type Payment,
  toTransfer,
} from './ledger.ts';

export interface BankOptions {
  /** A function, because a node can be replaced while the bank is in use. */
  readonly state: () => SandboxState;
  readonly clock: Clock;
  readonly signal?: AbortSignal;
}

const POLL_MS = 100;
/** Enough that most partitions get two accounts in the first round. */
const CANDIDATES_PER_PARTITION = 4;

/** The client side of the bank. It records every payment and its outcome in the ledger. */
export class Bank {
  readonly ledger: Ledger;
  readonly ingress: HttpApi;
  readonly admin: HttpApi;
  readonly clock: Clock;
  readonly #options: BankOptions;

  /** Continues an earlier ledger, or begins an empty one; in that case call `openAccounts` first. */
  constructor(
    options: BankOptions,
    earlier: Ledger = { partitions: [], version: 1, session: 0, payments: [] },
  ) {
    const { state, clock, signal } = options;
    const origins = (port: 'ingressPort' | 'adminPort') => () =>
      (state().restate?.nodes ?? []).map((node) => urlOf(node[port]));
    this.#options = options;
    this.ledger = { ...earlier, session: earlier.session + 1 };
    this.ingress = new HttpApi(origins('ingressPort'), clock, signal);
    this.admin = new HttpApi(origins('adminPort'), clock, signal);
    this.clock = clock;
  }

  /** Opens accounts until Restate reports two of them in every partition. */
  async openAccounts(): Promise<void> {
    const count = this.#options.state().logs.length;
    const batch = count * CANDIDATES_PER_PARTITION;
    for (let opened = 0; this.ledger.partitions.length < count; opened += batch) {
      const names = Array.from({ length: batch }, (_, index) => `a${opened + index}`);
      await Promise.all(names.map((name) => this.ingress.require({ path: `/account/${name}/open` })));
      const rows = await query<{ name: string; hash: string }>(
        this.admin,
        'SELECT service_key AS name, ' +
          "CAST(partition_key AS VARCHAR) AS hash FROM state WHERE service_name = 'account' ORDER BY name",
      );
      // The partitions divide the 64-bit key space into equal ranges.
      const byPartition = grouped(rows, ({ hash }) => Number((BigInt(hash) * BigInt(count)) >> 64n));
      this.ledger.partitions = Array.from({ length: count }, (_, partition) => {
        const [first, second] = byPartition.get(partition) ?? [];
        return first && second ? [{ customer: first.name, merchant: second.name }] : [];
      }).flat();
    }
  }

  /** Makes the load's next payment, without retrying it. */
  async pay(): Promise<Reply> {
    const payment = addPayment(this.ledger, nextRoute(this.ledger), this.clock.now());
    const reply = await this.ingress.send(paymentRequest(payment));
    if (reply.outcome === 'acknowledged') payment.acknowledgedAt = this.clock.now();
    return reply;
  }

  /** Leaves out the accounts that do not answer in time. */
  async readBooks(): Promise<Record<string, Book>> {
    const books = await Promise.all(
      listAccounts(this.ledger).map(async (account) => {
        const reply = await this.ingress.retry({ path: `/account/${account}/read` });
        return reply.outcome === 'acknowledged' ? [[account, reply.value as Book] as const] : [];
      }),
    );
    return Object.fromEntries(books.flat());
  }

  /**
   * Waits until every payment acknowledged so far has reached its payee. A send is acknowledged before it
   * arrives.
   */
  async drain(): Promise<void> {
    const sent = this.ledger.payments.filter(
      ({ acknowledgedAt, writtenOffAt }) => acknowledgedAt !== undefined && writtenOffAt === undefined,
    );
    await this.waitFor('the delivery of all acknowledged payments', async () => {
      const received = new Set(Object.values(await this.readBooks()).flatMap((book) => book.received));
      return sent.every(({ id }) => received.has(id)) || undefined;
    });
  }

  /**
   * Registers the next version. New invocations go to it, and those that have started stay pinned to their
   * deployment.
   */
  async deployNextVersion(): Promise<void> {
    await this.#register(this.ledger.version + 1);
    this.ledger.version += 1;
    await this.#awaitVersion();
  }

  /** Registers every version again, oldest first, as an operator does after the schema registry was lost. */
  async redeploy(): Promise<void> {
    for (let version = 1; version <= this.ledger.version; version += 1) await this.#register(version);
    await this.#awaitVersion();
  }

  /**
   * Kills invocations through the admin API. Returns their targets, for the `killed` field of an allowance.
   */
  async kill(ids: readonly string[]): Promise<string[]> {
    const killed = (await this.listUnfinished()).filter(({ id }) => ids.includes(id));
    // Killing a caller also kills its callee, and Restate then refuses to kill the callee a second time.
    for (const { id } of killed) await this.admin.retry({ method: 'PATCH', path: `/invocations/${id}/kill` });
    return killed.map(({ target }) => target);
  }

  listUnfinished(): Promise<readonly { readonly id: string; readonly target: string }[]> {
    return query(this.admin, "SELECT id, target FROM sys_invocation_status WHERE status <> 'completed'");
  }

  /** Polls until `find` returns a value. */
  async waitFor<T>(what: string, find: () => Promise<T | undefined>): Promise<T> {
    const schedule = { forMs: PATIENCE_MS, everyMs: POLL_MS, signal: this.#options.signal };
    const found = await pollUntil(this.clock, schedule, find, (value) => value !== undefined);
    if (found === undefined) throw new Error(`Timed out waiting for ${what}.`);
    return found;
  }

  async pause(): Promise<void> {
    await this.clock.sleep(POLL_MS, this.#options.signal);
  }

  async close(): Promise<void> {
    await Promise.all([this.ingress.close(), this.admin.close()]);
  }

  async #register(version: number): Promise<void> {
    const root = urlOf(this.#options.state().restate?.counters.port ?? 0);
    const uri = version === 1 ? root : `${root}/v${version}`;
    await this.admin.require({ path: '/deployments', body: { uri, force: true } });
  }

  /** Each node learns of a deployment separately, so this makes enough calls to reach all of them. */
  async #awaitVersion(): Promise<void> {
    const { logServers, logs } = this.#options.state();
    const ask = () => this.ingress.require<number>({ path: '/teller/version' });
    await this.waitFor(`version ${this.ledger.version} of the bank`, async () => {
      const versions = await Promise.all(Array.from({ length: logServers.length * logs.length }, ask));
      return versions.every((version) => version === this.ledger.version) || undefined;
    });
  }
}

/** The request that makes a payment. Sending it again must have no further effect. */
export function paymentRequest(payment: Payment): HttpRequest {
  const transfer = toTransfer(payment);
  return payment.via === 'teller'
    ? { path: '/teller/transfer', body: transfer, idempotencyKey: payment.id }
    : { path: `/account/${payment.from}/pay`, body: [transfer], idempotencyKey: payment.id };
}
