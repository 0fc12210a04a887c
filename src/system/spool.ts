import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DrError, messageOf } from '../core/errors.ts';
import { MIB } from '../core/quantities.ts';

/** A copy of a stream that can be read only once, such as stdin. */
export interface Spool {
  write(chunk: Uint8Array): Promise<void>;
  /** Returns everything that was written, from the start. */
  read(): AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

const MEMORY_BYTES = 16 * MIB;

/** Keeps the start of the stream in memory, so that a small input needs no writable directory. */
export function createSpool({ directory = tmpdir(), memoryBytes = MEMORY_BYTES } = {}): Spool {
  const inMemory: Uint8Array[] = [];
  let length = 0;
  let file: FileHandle | undefined;
  return {
    write: async (chunk) => {
      length += chunk.length;
      if (length <= memoryBytes) {
        inMemory.push(chunk);
        return;
      }
      try {
        file ??= await openUnnamedFile(directory);
        await file.appendFile(chunk);
      } catch (cause) {
        throw new DrError('E_DISK', {
          message: `The entries could not be copied to ${directory} (${messageOf(cause)}). Nothing was changed.`,
          hint: 'Set TMPDIR to a directory that has room for all of them, and run the command again.',
          context: { path: directory },
          cause,
        });
      }
    },
    read: async function* () {
      yield* inMemory;
      if (file !== undefined) yield* file.createReadStream({ start: 0, autoClose: false });
    },
    close: async () => await file?.close(),
  };
}

/** The file is unlinked at once, so that a killed process leaves none of the user's data behind. */
async function openUnnamedFile(directory: string): Promise<FileHandle> {
  const path = join(directory, `vlog-dr-input-${randomUUID()}`);
  const file = await open(path, 'ax+', 0o600);
  await unlink(path);
  return file;
}
