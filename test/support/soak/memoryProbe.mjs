// Loaded into each long-running process of the soak test. It answers a message with the memory that is in
// use after a full garbage collection. Compiled code is left out, because V8 compiles a function only when it is hot.
import { getHeapCodeStatistics } from 'node:v8';

// Worker threads load this file too, but have no channel.
if (process.channel !== undefined) {
  process.on('message', () => {
    // The first collection only clears the weak references.
    globalThis.gc();
    globalThis.gc();
    const { heapUsed, external, rss } = process.memoryUsage();
    const { code_and_metadata_size: code, bytecode_and_metadata_size: bytecode } = getHeapCodeStatistics();
    process.send({ live: heapUsed + external - code - bytecode, rss });
  });
  process.channel.unref();
}
