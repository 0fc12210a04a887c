import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createGunzip } from 'node:zlib';
import { scriptText } from '../../../core/commandLine.ts';
import { DrError, NOTHING_CHANGED, PortError } from '../../../core/errors.ts';
import { makeDirectory, openNewFile, publish } from '../../../system/durableFile.ts';
import type { MemberDriver } from '../../hosts/driver.ts';
import type { Inspection } from './inspect.ts';
import type { DataFile } from './product.ts';

const ZEROS = Buffer.alloc(1024 * 1024);

/** The member wrote to its data while it was copied. */
export class ChangingData extends PortError {}

/**
 * Copies a member's data files into the new directory `to`, without stopping the member.
 *
 * The first file is the member's database or snapshot, and the others are logs that are only appended to. If
 * the first file does not change meanwhile, the copy is therefore as consistent as the disk after a crash. A
 * member without a majority commits nothing, so a change shows that the member belongs to a working cluster.
 */
export async function fetchData(
  driver: MemberDriver,
  { server, files }: Pick<Inspection, 'server' | 'files'>,
  to: string,
): Promise<void> {
  const partial = `${to}.partial`;
  await rm(partial, { recursive: true, force: true });
  const output = createGunzip({ chunkSize: ZEROS.length });
  const sent = driver.transfer(server, sendScript(files), { output }).finally(() => output.end());
  const [transfer, reception] = await Promise.allSettled([sent, receive(output, files, partial)]);
  // A full disk on this machine also ends the transfer, so it is reported first.
  if (reception.status === 'rejected' && reception.reason instanceof DrError) throw reception.reason;
  if (transfer.status === 'rejected') throw transfer.reason;
  const trailer = reception.status === 'fulfilled' ? reception.value : undefined;
  if (trailer === 'unchanged') return await publish(partial, to);
  const subject = `the data of ${server.name}`;
  if (trailer === 'changed')
    throw new ChangingData('unavailable', {
      subject,
      message: 'it changed while it was copied, so the member may still belong to a working cluster',
    });
  const reason = reception.status === 'rejected' ? ` (${(reception.reason as Error).message})` : '';
  throw new PortError('unavailable', { subject, message: `the copy is incomplete${reason}` });
}

/** Each file follows a line with its size. Logs are mostly preallocated zeros, which gzip removes. */
function sendScript(files: readonly DataFile[]): string {
  return `set -- ${scriptText(files.map(({ path }) => path))}
{
  before=$(stat -c '%s %y' "$1")
  for file; do size=$(stat -Lc %s "$file") && echo "$size" && head -c "$size" "$file" || exit; done
  if [ "$(stat -c '%s %y' "$1")" = "$before" ]; then echo unchanged; else echo changed; fi
} | gzip -1`;
}

/** Returns the line after the last file. */
async function receive(
  input: AsyncIterable<Buffer>,
  files: readonly DataFile[],
  dir: string,
): Promise<string> {
  const reader = new ChunkReader(input);
  try {
    for (const { copyAs } of files) {
      const size = Number(await reader.line());
      await writeCopy(join(dir, copyAs), size, reader);
    }
    const trailer = await reader.line();
    // gzip's checksum follows the data.
    await reader.end();
    return trailer;
  } finally {
    await reader.close();
  }
}

async function writeCopy(path: string, size: number, reader: ChunkReader): Promise<void> {
  const failed = (cause: unknown): never => {
    throw new DrError('E_DISK', { message: `Could not write ${path}.`, effect: NOTHING_CHANGED, cause });
  };
  await makeDirectory(dirname(path)).catch(failed);
  const file = await openNewFile(path).catch(failed);
  try {
    for (let left = size; left > 0; ) {
      const bytes = await reader.take(left);
      // A hole reads as zeros, and need not be flushed.
      for (let done = bytes.equals(ZEROS.subarray(0, bytes.length)) ? bytes.length : 0; done < bytes.length; )
        done += (await file.write(bytes, done, undefined, size - left + done).catch(failed)).bytesWritten;
      left -= bytes.length;
    }
    await file.truncate(size).catch(failed);
  } finally {
    await file.close();
  }
}

class ChunkReader {
  readonly #chunks: AsyncIterator<Buffer>;
  #rest: Buffer = Buffer.alloc(0);

  constructor(input: AsyncIterable<Buffer>) {
    this.#chunks = input[Symbol.asyncIterator]();
  }

  /** Returns between one and `most` bytes. */
  async take(most: number): Promise<Buffer> {
    while (this.#rest.length === 0) {
      const { done, value } = await this.#chunks.next();
      if (done) throw new Error('the input ended early');
      this.#rest = value;
    }
    const bytes = this.#rest.subarray(0, most);
    this.#rest = this.#rest.subarray(bytes.length);
    return bytes;
  }

  async line(): Promise<string> {
    let line = '';
    while (!line.endsWith('\n') && line.length < 32) line += await this.take(1);
    return line.trim();
  }

  async end(): Promise<void> {
    if (this.#rest.length > 0 || !(await this.#chunks.next()).done) throw new Error('the input is too long');
  }

  async close(): Promise<void> {
    await this.#chunks.return?.();
  }
}
