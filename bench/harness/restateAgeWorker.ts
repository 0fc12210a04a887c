import { claimProcess } from '../../src/system/ownProcess.ts';
import type { Cost, Method, Transport } from '../../test/support/meteredBucket.ts';
import { SteadySite } from '../../test/support/restate/aged/site.ts';
import { WORK } from '../../test/support/restate/aged/work.ts';
import { readPeakMegabytes } from './processUsage.ts';

/** Runs one item of `WORK`. The bucket stays in the parent process, so that its memory is not counted. */

export interface Usage extends Cost {
  readonly megabytes: number;
}

export type WorkerMessage =
  | { readonly method: Method; readonly args: unknown[] }
  | { readonly part: string; readonly usage: Usage; readonly now: number };

/** The parent replies to every message, in order. */
const waiting: ((result: unknown) => void)[] = [];
process.on('message', ([result]: [unknown]) => waiting.shift()?.(result));

function send(message: WorkerMessage): Promise<unknown> {
  process.send?.(message);
  return new Promise((resolve) => waiting.push(resolve));
}

claimProcess();

const [index = 0, logs = 0, now = 0] = process.argv.slice(2).map(Number);
const transport: Transport = (method, args) => send({ method, args });
const site = new SteadySite(transport, { logs, now });
const reports: Promise<unknown>[] = [];
await WORK[index]?.(site, (part) => {
  const usage = { ...site.repository.takeCost(), megabytes: readPeakMegabytes(process.pid) };
  reports.push(send({ part, usage, now: site.time.now }));
});
await Promise.all(reports);
process.disconnect();
