import { setFlagsFromString } from 'node:v8';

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
