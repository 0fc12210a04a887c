import {
  type Context,
  handlers,
  type ObjectContext,
  type ObjectSharedContext,
  object,
  rpc,
  service,
  type WorkflowContext,
  type WorkflowSharedContext,
  workflow,
} from '@restatedev/restate-sdk';
import type { Book, OrderRequest, OrderStatus, Transfer } from './ledger.ts';

/**
 * The bank's Restate services. The handlers deliberately do not deduplicate: if Restate runs a payment twice
 * or drops a message, the books show it.
 */

interface Account {
  readonly pay: (context: ObjectContext, transfers: readonly Transfer[]) => Promise<number>;
  readonly receive: (context: ObjectContext, id: string) => Promise<void>;
}

const ACCOUNT = { name: 'account' };
const EMPTY: Book = { balance: 0, paid: [], received: [] };
const LATER_MS = 300;
/** A waiting workflow is suspended almost at once, so that it has to be resumed from its journal. */
const SUSPEND_AFTER_MS = 100;

async function readBook(context: ObjectSharedContext): Promise<Book> {
  return (await context.get<Book>('book')) ?? EMPTY;
}

function accountObject(version: number) {
  return object({
    name: ACCOUNT.name,
    handlers: {
      open: async (context: ObjectContext): Promise<void> => context.set('book', await readBook(context)),
      // Shared, so that the book stays readable while a payment that hangs holds the account's lock.
      read: handlers.object.shared(readBook),
      pay: async (context: ObjectContext, transfers: readonly Transfer[]): Promise<number> => {
        const { balance, paid, received } = await readBook(context);
        const ids = transfers.map(({ id }) => id);
        context.set('book', { balance: balance - ids.length, paid: [...paid, ...ids], received });
        const calls: PromiseLike<void>[] = [];
        for (const { id, to, delivery } of transfers) {
          const options = rpc.sendOpts<string>(delivery === 'later' ? { delay: LATER_MS } : {});
          if (delivery === 'call') calls.push(context.objectClient<Account>(ACCOUNT, to).receive(id));
          else context.objectSendClient<Account>(ACCOUNT, to).receive(id, options);
        }
        for (const call of calls) await call;
        return version;
      },
      receive: async (context: ObjectContext, id: string): Promise<void> => {
        const { balance, paid, received } = await readBook(context);
        context.set('book', { balance: balance + 1, paid, received: [...received, id] });
      },
    },
  });
}

async function pay(context: Context, transfer: Transfer): Promise<void> {
  await context.objectClient<Account>(ACCOUNT, transfer.from).pay([transfer]);
}

/**
 * A service without a key. Restate derives the partition of its invocations from the idempotency key and the
 * cluster's features.
 */
function tellerService(version: number) {
  return service({
    name: 'teller',
    handlers: { transfer: pay, version: async (): Promise<number> => version },
  });
}

/** Waits, then makes one payment. It returns the version of the deployment that finished it. */
function orderWorkflow(version: number) {
  return workflow({
    name: 'order',
    options: { inactivityTimeout: SUSPEND_AFTER_MS },
    handlers: {
      run: async (
        context: WorkflowContext,
        { transfer, waitFor, timerMs }: OrderRequest,
      ): Promise<number> => {
        const awakeable = waitFor === 'awakeable' ? context.awakeable<boolean>() : undefined;
        const timer = waitFor === 'timer' ? context.sleep(timerMs) : undefined;
        context.set<OrderStatus>('status', { version, ...(awakeable && { awakeableId: awakeable.id }) });
        await (awakeable?.promise ?? timer ?? context.promise<boolean>('approved').get());
        await pay(context, transfer);
        return version;
      },
      approve: async (context: WorkflowSharedContext): Promise<void> => {
        await context.promise<boolean>('approved').resolve(true);
      },
      status: (context: WorkflowSharedContext): Promise<OrderStatus | null> =>
        context.get<OrderStatus>('status'),
    },
  });
}

export function bankServices(version: number) {
  return [accountObject(version), tellerService(version), orderWorkflow(version)];
}
