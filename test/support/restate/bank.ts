import { once } from 'node:events';
import { createServer, type Http2Server } from 'node:http2';
import type { AddressInfo } from 'node:net';
import {
  createEndpointHandler,
  type ObjectContext,
  type ObjectSharedContext,
  object,
  rpc,
} from '@restatedev/restate-sdk';
import { expect } from 'vitest';
import '../../../src/lab/sandbox/restate/withResolvers.ts';
import { realClock } from '../realClock.ts';
import { eventually, type RestateSandbox } from '../restate.ts';
import type { SeededRandom } from '../seededRandom.ts';

interface Order {
  readonly id: string;
  readonly to: string;
  readonly how: 'call' | 'send' | 'later';
}

/** An account as its partition has it: with every payment, by its id. */
interface Book {
  readonly balance: number;
  readonly paid: readonly string[];
  readonly received: readonly string[];
}

const OPENING: Book = { balance: 100, paid: [], received: [] };
const LATER_MS = 300;

const read = async (context: ObjectContext | ObjectSharedContext): Promise<Book> =>
  (await context.get<Book>('book')) ?? OPENING;

const account = object({
  name: 'account',
  handlers: {
    read,
    pay: async (context: ObjectContext, { id, to, how }: Order): Promise<void> => {
      const { balance, paid, ...book } = await read(context);
      context.set('book', { ...book, balance: balance - 1, paid: [...paid, id] });
      const other = { name: 'account' };
      if (how === 'call') await context.objectClient<Receiving>(other, to).receive(id);
      const delay = how === 'later' ? LATER_MS : 0;
      if (how !== 'call') context.objectSendClient<Receiving>(other, to).receive(id, rpc.sendOpts({ delay }));
    },
    receive: async (context: ObjectContext, id: string): Promise<void> => {
      const { balance, received, ...book } = await read(context);
      context.set('book', { ...book, balance: balance + 1, received: [...received, id] });
    },
  },
});

interface Receiving {
  readonly receive: (context: ObjectContext, id: string) => Promise<void>;
}

interface Payment extends Order {
  readonly from: string;
  readonly begunAt: number;
  doneAt?: number;
}

const ACCOUNTS = Array.from({ length: 16 }, (_, place) => String.fromCharCode(97 + place));
const CALLERS = 4;

/** Accounts on all partitions that pay each other, and callers who remember every payment. */
export class Bank {
  readonly #payments: Payment[] = [];
  readonly #ingress: readonly string[];
  readonly #service: Http2Server;
  readonly #random: SeededRandom;
  #calling: { readonly over: AbortController; readonly ended: Promise<unknown> } | undefined;

  private constructor(ingress: readonly string[], service: Http2Server, random: SeededRandom) {
    this.#ingress = ingress;
    this.#service = service;
    this.#random = random;
  }

  static async open({ ingress, state }: RestateSandbox, random: SeededRandom): Promise<Bank> {
    const service = createServer(createEndpointHandler({ services: [account], logger: () => undefined }));
    await once(service.listen(0, '127.0.0.1'), 'listening');
    const uri = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
    const [{ adminPort } = { adminPort: 0 }] = state.restate?.nodes ?? [];
    await post(`http://127.0.0.1:${adminPort}/deployments`, { uri });
    return new Bank(ingress, service, random);
  }

  start(): void {
    const over = new AbortController();
    const call = async () => {
      while (!over.signal.aborted) await this.#settle(this.#draw(), over.signal);
    };
    this.#calling = { over, ended: Promise.all(Array.from({ length: CALLERS }, call)) };
  }

  /** Hangs up: of the payments under way nobody knows what became of them. */
  async stop(): Promise<void> {
    this.#calling?.over.abort();
    await this.#calling?.ended;
    this.#calling = undefined;
  }

  async more(count: number): Promise<void> {
    const wanted = this.#payments.length + count;
    await eventually(`${count} more payments`, () => this.#payments.length >= wanted);
  }

  /**
   * Every account is as it was at that moment: what was paid before is there on both sides, once, and nothing of later. Then callers
   * repeat all that they ever asked for, and it is there once again.
   */
  async mustStandAt({ at }: { readonly at: number }): Promise<void> {
    const there = await this.#settledBooks();
    const before = this.#payments.filter(({ doneAt = Infinity }) => doneAt < at);
    const after = this.#payments.filter(({ begunAt }) => begunAt > at);
    expect(
      before.filter(({ id }) => !there.has(id)),
      'lost',
    ).toEqual([]);
    expect(
      after.filter(({ id }) => there.has(id)),
      'of later',
    ).toEqual([]);
    const left = [...this.#payments];
    const repeat = async () => {
      for (let payment = left.pop(); payment !== undefined; payment = left.pop()) await this.#settle(payment);
    };
    await Promise.all(Array.from({ length: CALLERS }, repeat));
    expect((await this.#settledBooks()).size).toBe(this.#payments.length);
  }

  close(): void {
    this.#service.close();
  }

  /** The ids of all payments, once nothing is under way. A call that is stuck never gets there. */
  async #settledBooks(): Promise<ReadonlySet<string>> {
    let books: readonly Book[] = [];
    const of = (side: 'paid' | 'received') => books.flatMap((book) => book[side]).sort();
    await eventually('all that was paid is received', async () => {
      books = await Promise.all(ACCOUNTS.map((key) => this.#call<Book>(key, 'read')));
      return of('paid').length === of('received').length;
    });
    const paid = of('paid');
    expect(of('received')).toEqual(paid);
    expect(new Set(paid).size, 'paid once').toBe(paid.length);
    for (const { balance, ...book } of books)
      expect(balance).toBe(OPENING.balance + book.received.length - book.paid.length);
    expect(books.reduce((sum, { balance }) => sum + balance, 0)).toBe(ACCOUNTS.length * OPENING.balance);
    return new Set(paid);
  }

  /** A call waits for its answer only from a later account: no two wait for each other. */
  #draw(): Payment {
    const [from, to] = [this.#random.below(ACCOUNTS.length), this.#random.below(ACCOUNTS.length)];
    const how = from < to ? 'call' : this.#random.below(2) === 0 ? 'send' : 'later';
    const [payer = '', payee = ''] = [ACCOUNTS[from], ACCOUNTS[to]];
    const id = String(this.#payments.length);
    const payment: Payment = { id, from: payer, to: payee, how, begunAt: realClock.now() };
    this.#payments.push(payment);
    return payment;
  }

  /** Asked for until it is acknowledged, each time as the same payment. */
  async #settle(payment: Payment, signal?: AbortSignal): Promise<void> {
    const { id, from, to, how } = payment;
    await this.#call(from, 'pay', { id, to, how }, signal);
    if (!signal?.aborted) payment.doneAt ??= realClock.now();
  }

  /** Of whichever node answers; nothing once the caller has hung up. */
  async #call<T>(key: string, handler: string, order?: Order, signal?: AbortSignal): Promise<T> {
    let answer = '';
    let turn = this.#random.below(this.#ingress.length);
    await eventually(`an answer of account ${key} to ${handler}`, async () => {
      turn += 1;
      const origin = this.#ingress[turn % this.#ingress.length];
      const response = await post(`${origin}/account/${key}/${handler}`, order, signal);
      answer = response?.text ?? '';
      return response?.ok === true || signal?.aborted === true;
    });
    return (answer === '' ? undefined : JSON.parse(answer)) as T;
  }
}

const ATTEMPT_MS = 15_000;

async function post(url: string, body?: { readonly uri: string } | Order, signal?: AbortSignal) {
  // Not `AbortSignal.timeout`: inside `AbortSignal.any`, Node 20 may collect it before it fires.
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), ATTEMPT_MS);
  const signals = [late.signal, ...(signal === undefined ? [] : [signal])];
  try {
    const response = await fetch(url, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        ...(body !== undefined && 'id' in body && { 'idempotency-key': body.id }),
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
      signal: AbortSignal.any(signals),
    });
    return { ok: response.ok, text: await response.text() };
  } catch {
    return undefined;
  } finally {
    clearTimeout(timer);
  }
}
