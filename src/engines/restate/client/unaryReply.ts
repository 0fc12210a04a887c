import { setTimeout as sleep } from 'node:timers/promises';
import { type ClientReadableStream, status } from '@grpc/grpc-js';

const STATUS_MS = 2;
/** Enough for a command. Some HTTP/2 proxies close a connection after 1,000 quick cancellations. */
const MAX_CANCELLATIONS = 900;

/**
 * Reads the replies to unary calls without waiting for a delayed status. Restate sends a reply only if the
 * call has succeeded, so that status adds nothing.
 *
 * Restate's listener uses Nagle's algorithm: it holds the status back until TCP has acknowledged the reply,
 * and Linux delays that acknowledgement by 40 ms unless it has something to send. Cancelling the finished
 * call sends something.
 */
export class UnaryReplies {
  #cancellations = 0;

  read<Reply>(stream: ClientReadableStream<Reply>): Promise<Reply> {
    return new Promise((resolve, reject) => {
      let reply: Reply | undefined;
      let timer: NodeJS.Timeout | undefined;
      stream.once('data', (received: Reply) => {
        reply = received;
        timer = setTimeout(() => {
          if (this.#cancellations === MAX_CANCELLATIONS) return;
          this.#cancellations += 1;
          // The status must arrive before the next request leaves, or it would hold back the next reply.
          resolve(sleep(STATUS_MS, received));
          stream.cancel();
        }, STATUS_MS);
      });
      stream.on('error', reject).on('end', () => {
        clearTimeout(timer);
        const details = 'the node sent no reply';
        if (reply !== undefined) resolve(reply);
        else reject(Object.assign(new Error(details), { code: status.INTERNAL, details }));
      });
    });
  }
}
