#!/usr/bin/env node
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';

// Check the version first, because older Node versions would fail partway through a command with a confusing error.
const [major, minor, patch] = process.versions.node.split('.').map(Number);
const isNewEnough = major > 20 || (major === 20 && (minor > 18 || (minor === 18 && patch >= 1)));
if (!isNewEnough) {
  process.stderr.write(`vlog-dr needs Node.js 20.18.1 or newer; this is ${process.versions.node}.\n`);
  process.exit(2);
}
if (major === 20) leaveParserUnoptimised();

const { CodeCache, SAVED_AFTER_MS } = await import('./codeCache.js');
const argv = process.argv.slice(2);
if (argv[0] === 'rebuild-metastore') tuneForLargePlans();
if (argv[0] === 'serve') tuneForAppends();
// V8 accepts cached code only under the flags with which it was saved, so the flags must be set by now.
const bundle = load(fileURLToPath(new URL('../dist/bundle/main.cjs', import.meta.url)), argv[0]);
await bundle.runAsProcess(argv);

/**
 * A large plan keeps much data alive, and by default V8 lets garbage grow to several times that size before it
 * collects. A small heap gets more room, because it would otherwise be collected all the time.
 */
function tuneForLargePlans() {
  setFlagsFromString('--heap-growing-percent=50');
  const watch = setInterval(() => {
    if (getHeapStatistics().used_heap_size < 144 * 1024 * 1024) return;
    setFlagsFromString('--heap-growing-percent=10');
    clearInterval(watch);
  }, 100).unref();
}

function tuneForAppends() {
  // With a pool of 8 KiB, a server would allocate native memory several times for each batch of appends.
  Buffer.poolSize = 64 * 1024;
  // A server's heap hardly grows, so V8 may leave it little room, and counts dead buffers against that room.
  // Appends then wait for frequent full collections. A parallel scavenge waits for its slowest thread, which is
  // late if all cores are busy. The flags would slow the start if they were set earlier.
  const flags = '--heap-growing-percent=300 --no-parallel-scavenge';
  setTimeout(() => setFlagsFromString(flags), SAVED_AFTER_MS + 1_000).unref();
}

/**
 * Keeps Node 20 from optimising its WebAssembly HTTP parser. The optimisation starts after a few responses, and a short
 * command would wait 0.1 s for it at exit.
 *
 * The V8 flag is changed only while the parser is compiled, because V8 rejects the cached code of Node's built-in
 * modules if its flags differ.
 */
function leaveParserUnoptimised() {
  const construct = (target, args) => {
    setFlagsFromString('--wasm-tiering-budget=2000000000');
    try {
      return new target(...args);
    } finally {
      setFlagsFromString('--wasm-tiering-budget=1800000');
    }
  };
  WebAssembly.Module = new Proxy(WebAssembly.Module, { construct });
}

/** Loads the bundle, using the compiled code that an earlier run of the same command cached. */
function load(file, command) {
  const program = readFileSync(file, 'latin1');
  // The bundle begins with its own digest, so the cache of another build is never used.
  const cache = new CodeCache(
    `${program.slice(2, 34)}-${process.version}-${/^[a-z-]+$/.exec(command) ?? 'other'}`,
  );
  const script = cache.compile('bundle', program, file);
  cache.includeLibraries();
  const module = { exports: {} };
  script.runInThisContext()(module, module.exports, createRequire(file), file, esModules());
  return module.exports;
}

/** Imports packages for the bundle, because a script that was loaded from cached code cannot use `import()`. */
function esModules() {
  const loaded = new Map();
  return { loaded, load: async (name) => loaded.set(name, await import(name)).get(name) };
}
