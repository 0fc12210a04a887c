import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

let isOwn = false;

/**
 * Declares that the process runs only vlog-dr. The library never calls this, because it shares its process
 * with an application, and must leave the environment alone.
 */
export function claimProcess(): void {
  isOwn = true;
  // The AWS SDK warns that its later versions need a newer Node. package.json pins one that runs on Node 20.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  // On a machine with much memory, V8 would let the heap grow to four times its live data before it collects garbage.
  setFlagsFromString('--heap-growing-percent=60');
}

export function ownsProcess(): boolean {
  return isOwn;
}

/** Frees large garbage now. V8 would free it only after it has allocated the next large value. */
export function collectGarbage(): void {
  if (!isOwn) return;
  // The flag adds `gc` only to contexts that are created later.
  setFlagsFromString('--expose-gc');
  runInNewContext('gc()');
}
