import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeRegister, encodeRegister } from '../core/codec/chain.ts';
import { PortError } from '../core/errors.ts';
import { type LogId, logId } from '../core/ids.ts';
import type { Chain } from '../core/native/chain.ts';
import { isFileError, makeDirectory, replaceFile } from '../system/durableFile.ts';
import { readJsonText } from '../system/input.ts';
import type { ChainCache } from './metaStore.ts';

const SUFFIX = '.chain.json';

/**
 * Stores one file for each log in a directory. Each file holds the text of the register with its digest, and
 * is replaced atomically.
 */
export class FileChainCache implements ChainCache {
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
  }

  async list(): Promise<LogId[]> {
    const names = await readdir(this.#dir).catch(unlessMissing('list', this.#dir));
    return (names ?? [])
      .flatMap((name) => (name.endsWith(SUFFIX) ? logId(name.slice(0, -SUFFIX.length)) : []))
      .sort();
  }

  async load(logId: LogId): Promise<Chain | undefined> {
    const path = this.#pathOf(logId);
    const text = await readJsonText(path).catch(unlessMissing('load', path));
    if (text === undefined) return undefined;
    const decoded = decodeRegister(logId, text);
    if (decoded.ok) return decoded.value;
    const message = `${path} does not contain a valid chain of log ${logId}. ${decoded.problem}`;
    throw new PortError('corrupt', { subject: 'chain cache load', message });
  }

  async save(chain: Chain): Promise<void> {
    const path = this.#pathOf(chain.logId);
    try {
      await makeDirectory(this.#dir);
      await replaceFile(path, `${encodeRegister(chain.logId, chain)}\n`);
    } catch (error) {
      throw unavailable('save', `cannot write ${path}`, error);
    }
  }

  #pathOf(logId: LogId): string {
    return join(this.#dir, `${logId}${SUFFIX}`);
  }
}

function unavailable(verb: string, message: string, cause: unknown): PortError {
  return new PortError('unavailable', { subject: `chain cache ${verb}`, message, cause });
}

function unlessMissing(verb: string, path: string): (error: unknown) => undefined {
  return (error) => {
    if (!isFileError(error, 'ENOENT')) throw unavailable(verb, `cannot read ${path}`, error);
  };
}
