import { hash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import Module, { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { Script } from 'node:vm';

export const SAVED_AFTER_MS = 5_000;
const DAY_MS = 86_400_000;
const DIGEST_BYTES = 20;
/** The libraries that short commands load. None of them depends on the module that requires it. */
const CACHED_LIBRARIES =
  /[\\/]node_modules[\\/](zod|yaml|undici|commander|cli-table3|ulidx|@node-rs|@aws-sdk|@smithy)[\\/]/;

/**
 * The compiled code of one command, kept in one file between its runs. Compiling takes longer than most
 * commands do.
 *
 * V8 rejects code from another V8 version but crashes on corrupt code, so the file ends with a digest. It is
 * in the user's own directory, because anyone could put code into a shared one.
 */
export class CodeCache {
  #path;
  #stored;
  /** The scripts that had no usable code in the file. */
  #missing = new Map();

  constructor(name) {
    const { XDG_CACHE_HOME, HOME } = process.env;
    const root = XDG_CACHE_HOME || (HOME && join(HOME, '.cache'));
    this.#path = root ? join(root, 'vlog-dr', 'compiled', name) : undefined;
    this.#stored = (this.#path && attempt(() => decode(readFileSync(this.#path)))) || new Map();
    if (this.#path !== undefined) this.#saveLater();
  }

  /** `key` must identify the source, because V8 compares only its length. */
  compile(key, source, filename) {
    const script = new Script(source, { filename, cachedData: this.#stored.get(key) });
    if (script.cachedDataRejected !== false) this.#missing.set(key, script);
    return script;
  }

  /** Node 22 has its own cache for libraries. Node 20 has no public way to replace its compiler. */
  includeLibraries() {
    if (this.#path === undefined) return;
    if (Module.enableCompileCache !== undefined) {
      attempt(() => Module.enableCompileCache(join(dirname(this.#path), '../libraries')));
      return;
    }
    const original = Module.prototype._compile;
    const cache = this;
    Module.prototype._compile = function (source, file, ...rest) {
      const script = cache.#compileLibrary(source, file);
      if (script === undefined) return original.call(this, source, file, ...rest);
      const run = script.runInThisContext();
      return run.call(this.exports, this.exports, createRequire(file), this, file, dirname(file));
    };
  }

  /** Leaves an ES module to Node, and also a file with `import()`, which fails in cached code. */
  #compileLibrary(source, file) {
    if (!CACHED_LIBRARIES.test(file) || hasDynamicImport(source)) return undefined;
    return attempt(() => this.compile(`${file} ${hash('sha1', source)}`, Module.wrap(source), file));
  }

  /** Saves when the command exits or after `SAVED_AFTER_MS`. By then, V8 has compiled the functions that it uses. */
  #saveLater() {
    const save = (exitCode) => {
      clearTimeout(timer);
      process.off('exit', save);
      // After an invalid command line or configuration, too little code has been compiled.
      if (exitCode !== 2 && this.#missing.size > 0) this.#save();
      this.#stored.clear();
      this.#missing.clear();
    };
    const timer = setTimeout(save, SAVED_AFTER_MS).unref();
    process.on('exit', save);
  }

  #save() {
    const unfinished = `${this.#path}.${process.pid}`;
    try {
      mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
      removeOld(dirname(this.#path));
      for (const [key, script] of this.#missing) this.#stored.set(key, script.createCachedData());
      const bytes = serialize(this.#stored);
      writeFileSync(unfinished, Buffer.concat([bytes, digestOf(bytes)]));
      renameSync(unfinished, this.#path);
    } catch {
      attempt(() => rmSync(unfinished, { force: true }));
    }
  }
}

/** Type annotations in comments often name `import()` too. */
function hasDynamicImport(source) {
  const call = /\bimport\s*\(/;
  return call.test(source) && call.test(source.replace(/^\s*(\/\*)?\* @\w+ [^*\n]*/gm, ''));
}

function decode(file) {
  const bytes = file.subarray(0, -DIGEST_BYTES);
  return digestOf(bytes).equals(file.subarray(-DIGEST_BYTES)) ? new Map(deserialize(bytes)) : undefined;
}

function digestOf(bytes) {
  return hash('sha1', bytes, 'buffer');
}

/** A file that is more than a day old belongs to another build, or is recreated on its next use. */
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
