import { Worker } from 'node:worker_threads';

export interface Hashed {
  readonly bytes: Uint8Array;
  readonly digest: string;
}

/** The program is text, so that it needs no file of its own in the bundles. */
const PROGRAM = `
const { createHash } = require('node:crypto');
const { parentPort } = require('node:worker_threads');
parentPort.on('message', (bytes) => {
  const digest = createHash('sha256').update(bytes).digest('hex');
  parentPort.postMessage({ bytes, digest }, [bytes.buffer]);
});
parentPort.postMessage('ready');`;

/** The thread takes about 10 MB, so it ends when it has had no work for this long. */
const IDLE_MS = 5_000;

/**
 * A thread that computes SHA-256 digests. A buffer moves there and back without being copied. The thread keeps
 * the process alive only while it has work.
 */
export class HashWorker {
  #state: 'starting' | 'ready' | 'stopped' | 'failed' = 'starting';
  readonly #worker: Worker | undefined;
  readonly #waiting: { resolve(hashed: Hashed): void; reject(error: Error): void }[] = [];
  readonly #idleTimer = setTimeout(() => this.#stopIfIdle(), IDLE_MS).unref();

  constructor() {
    try {
      // The options and the environment of the process could preload an application's modules.
      this.#worker = new Worker(PROGRAM, { eval: true, execArgv: [], env: {} })
        .on('message', (message: Hashed | 'ready') => this.#receive(message))
        .on('error', (error: Error) => this.#fail(error));
      this.#worker.unref();
    } catch {
      // Node's permission model, or a limit on threads, can forbid a worker.
      this.#state = 'failed';
    }
  }

  get state(): 'starting' | 'ready' | 'stopped' | 'failed' {
    return this.#state;
  }

  /** The worker must be ready. `bytes` becomes empty, and the result has its memory. */
  hash(bytes: Uint8Array): Promise<Hashed> {
    return new Promise((resolve, reject) => {
      this.#worker?.postMessage(bytes, [bytes.buffer as ArrayBuffer]);
      this.#worker?.ref();
      this.#waiting.push({ resolve, reject });
    });
  }

  #receive(message: Hashed | 'ready'): void {
    if (message === 'ready') this.#state = 'ready';
    else this.#waiting.shift()?.resolve(message);
    if (this.#waiting.length === 0) this.#worker?.unref();
    this.#idleTimer.refresh();
  }

  #fail(error: Error): void {
    this.#state = 'failed';
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  #stopIfIdle(): void {
    if (this.#state !== 'ready' || this.#waiting.length > 0) return;
    this.#state = 'stopped';
    void this.#worker?.terminate();
  }
}
