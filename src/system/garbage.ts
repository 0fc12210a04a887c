import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const GROWTH_BYTES = 20 * 1024 * 1024;
const CHECK_MS = 50;

let timer: NodeJS.Timeout | undefined;

/**
 * From now on, collects garbage whenever buffers have grown by 20 MiB. V8 by itself lets well over 100 MB of
 * dead buffers pile up, and every large record leaves several behind.
 */
export function collectBuffersPromptly(): void {
  if (timer !== undefined) return;
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  let lowest = 0;
  timer = setInterval(() => {
    const size = getHeapStatistics().external_memory;
    lowest = Math.min(lowest, size);
    if (size - lowest < GROWTH_BYTES) return;
    collect();
    lowest = getHeapStatistics().external_memory;
  }, CHECK_MS).unref();
}
