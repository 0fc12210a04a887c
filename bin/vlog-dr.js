#!/usr/bin/env node
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';

// Older releases fail later, in the middle of something, with a message that explains nothing.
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
await bundle.runAsProcess(argv);

/**
 * Node 20 optimises the parser of HTTP (WebAssembly) after a few answers, and a short command would wait 0.1 s for that when it ends.
 * The flag is set only while the parser is made: under another flag V8 refuses the compiled code of Node's own modules.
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
 * Runs the program from compiled code that an earlier start of the same command kept: to compile it takes longer than most
 * commands. V8 refuses what another version of it has made, but crashes on what is damaged: a digest stands at the end.
 */
function load(file, command) {
  const program = readFileSync(file, 'latin1');
  // The program begins with a digest of itself: nothing is taken from another build.
  const kept = placeFor(`${program.slice(2, 34)}-${process.version}-${/^[a-z-]+$/.exec(command) ?? 'other'}`);
  const cachedData = kept && attempt(() => undamaged(readFileSync(kept)));
  const script = new Script(program, { filename: file, cachedData });
  if (kept && script.cachedDataRejected !== false) keepOnce(script, kept);
  const module = { exports: {} };
  script.runInThisContext()(module, module.exports, createRequire(file), file);
  return module.exports;
}

/** In the user's own directory: what lies in a shared one could have been put there by anybody. */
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

/** When the command ends, or has long been running: what it uses is compiled by then. A full disk is no reason to fail. */
function keepOnce(script, path) {
  const keep = (exitCode) => {
    clearTimeout(timer);
    process.off('exit', keep);
    // A command line or a configuration that makes no sense ends before much is used.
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

/** Of other builds, or made anew once a day. */
function removeOld(directory) {
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (Date.now() - statSync(path).mtimeMs > DAY_MS) rmSync(path, { recursive: true, force: true });
  }
}

/** Nothing here may stop a command: what fails is `undefined`. */
function attempt(action) {
  try {
    return action();
  } catch {
    return undefined;
  }
}
