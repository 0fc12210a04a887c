#!/usr/bin/env node
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import Module, { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';

// Check the version first, because older Node versions would fail partway through a command with a confusing error.
const [major, minor, patch] = process.versions.node.split('.').map(Number);
const isNewEnough = major > 20 || (major === 20 && (minor > 18 || (minor === 18 && patch >= 1)));
if (!isNewEnough) {
  process.stderr.write(`vlog-dr needs Node.js 20.18.1 or newer; this is ${process.versions.node}.\n`);
  process.exit(2);
}
if (major === 20) leaveParserUnoptimised();

const LONG_MS = 5_000;
const DAY_MS = 86_400_000;
const DIGEST_BYTES = 20;
const argv = process.argv.slice(2);
const bundle = load(fileURLToPath(new URL('../dist/bundle/main.cjs', import.meta.url)), argv[0]);
// A large plan keeps much data alive, and by default V8 lets garbage grow to several times that size before it collects.
if (argv[0] === 'rebuild-metastore') setFlagsFromString('--heap-growing-percent=25');
// With a pool of 8 KiB, a server would allocate native memory several times for each batch of appends.
if (argv[0] === 'serve') Buffer.poolSize = 64 * 1024;
await bundle.runAsProcess(argv);

/**
 * Keeps Node 20 from optimising its WebAssembly HTTP parser. The optimisation starts after a few responses, and a short
 * command would wait 0.1 s for it at exit.
 *
 * The V8 flag is changed only while the parser is compiled, because V8 rejects the cached code of Node's built-in
 * modules if its flags differ.
 */
function leaveParserUnoptimised() {
  const construct = (target, args) => {
    setFlagsFromString('--wasm-tiering-budget=100000000');
    try {
      return new target(...args);
    } finally {
      setFlagsFromString('--wasm-tiering-budget=1800000');
    }
  };
  WebAssembly.Module = new Proxy(WebAssembly.Module, { construct });
}

/**
 * Loads the bundle, using the compiled code that an earlier run of the same command cached. Compiling the bundle takes
 * longer than most commands do.
 *
 * V8 rejects a cache from another V8 version but crashes on a corrupt one, so each cache file ends with a digest.
 */
function load(file, command) {
  const program = readFileSync(file, 'latin1');
  // The bundle begins with its own digest. The cache key includes that digest, so the cache of another build is never
  // used.
  const kept = placeFor(`${program.slice(2, 34)}-${process.version}-${/^[a-z-]+$/.exec(command) ?? 'other'}`);
  const cachedData = kept && attempt(() => undamaged(readFileSync(kept)));
  const script = new Script(program, { filename: file, cachedData });
  if (kept && script.cachedDataRejected !== false) keepOnce(script, kept);
  // From Node 22, the compiled code of the libraries can be cached too.
  if (kept) attempt(() => Module.enableCompileCache?.(join(dirname(kept), '../libraries')));
  const module = { exports: {} };
  script.runInThisContext()(module, module.exports, createRequire(file), file, esModules());
  return module.exports;
}

/** Imports packages for the bundle, because a script that was loaded from cached code cannot use `import()`. */
function esModules() {
  const loaded = new Map();
  return { loaded, load: async (name) => loaded.set(name, await import(name)).get(name) };
}

/**
 * Returns the path of a cache file. The cache is in the user's own directory, because anyone could put code into a
 * shared one.
 */
function placeFor(name) {
  const { XDG_CACHE_HOME, HOME } = process.env;
  const cache = XDG_CACHE_HOME || (HOME && join(HOME, '.cache'));
  return cache ? join(cache, 'vlog-dr', 'compiled', name) : undefined;
}

function undamaged(bytes) {
  const code = bytes.subarray(0, -DIGEST_BYTES);
  return digestOf(code).equals(bytes.subarray(-DIGEST_BYTES)) ? code : undefined;
}

function digestOf(bytes) {
  return createHash('sha1').update(bytes).digest();
}

/**
 * Saves the compiled code when the command exits or after `LONG_MS`, whichever comes first. By then, V8 has compiled
 * the code that the command uses. Errors such as a full disk are ignored.
 */
function keepOnce(script, path) {
  const keep = (exitCode) => {
    clearTimeout(timer);
    process.off('exit', keep);
    // Exit code 2 means an invalid command line or configuration. Such a run compiles too little code to be worth
    // caching.
    if (exitCode === 2) return;
    const unfinished = `${path}.${process.pid}`;
    const isKept = attempt(() => {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      removeOld(dirname(path));
      const code = script.createCachedData();
      writeFileSync(unfinished, Buffer.concat([code, digestOf(code)]));
      renameSync(unfinished, path);
      return true;
    });
    if (!isKept) attempt(() => rmSync(unfinished, { force: true }));
  };
  const timer = setTimeout(keep, LONG_MS).unref();
  process.on('exit', keep);
}

/**
 * Deletes cache files that are more than a day old. They either belong to other builds or are recreated on their next
 * use.
 */
function removeOld(directory) {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (Date.now() - statSync(path).mtimeMs > DAY_MS) rmSync(path, { recursive: true, force: true });
  }
}

/** Returns undefined if `action` throws, because a cache error must never stop a command. */
function attempt(action) {
  try {
    return action();
  } catch {
    return undefined;
  }
}
