import { execFile } from 'node:child_process';
import { readFile, rename, rm, rmdir, truncate, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { realClock } from '../realClock.ts';

const exec = promisify(execFile);
const run = async (program: string, ...args: string[]) => (await exec(program, args)).stdout.trim();

/** These options hide the fewest missing flushes. ext4 would otherwise also commit by itself every 5 s. */
const OPTIONS = 'loop,commit=300,data=writeback,noauto_da_alloc';
const BYTES = 1024 ** 3;

/**
 * An ext4 file system in an image file. The image holds only what has reached the device, so a copy of it is
 * the disk after a power cut. A write that has reached the device counts as durable: a drive's own cache is
 * not modelled.
 */
export class Disk {
  readonly dir: string;
  readonly #image: string;

  private constructor(image: string, dir: string) {
    this.#image = image;
    this.dir = dir;
  }

  /** Mounts a new disk on an empty directory. */
  static async create(image: string, dir: string): Promise<Disk> {
    await writeFile(image, '');
    await truncate(image, BYTES);
    await run(
      'mkfs.ext4',
      '-q',
      '-b',
      '4096',
      '-N',
      '8192',
      '-J',
      'size=8',
      '-E',
      'lazy_itable_init=0',
      image,
    );
    await run('mount', '-o', OPTIONS, image, dir);
    await rmdir(join(dir, 'lost+found'));
    return new Disk(image, dir);
  }

  /** Makes everything durable that has been written so far. */
  async settle(): Promise<void> {
    await run('sync', '-f', this.dir);
  }

  /** Copies the image. The copy counts only if the kernel wrote nothing meanwhile. */
  async photograph(): Promise<void> {
    const device = basename(await run('findmnt', '-no', 'SOURCE', this.dir));
    const readTraffic = async () => {
      const fields = (await readFile(`/sys/block/${device}/stat`, 'utf8')).trim().split(/\s+/);
      return { completed: `${fields[4]} ${fields[11]}`, isIdle: fields[8] === '0' };
    };
    for (;;) {
      const before = await readTraffic();
      await run('cp', '--sparse=always', this.#image, `${this.#image}.cut`);
      const after = await readTraffic();
      if (before.isIdle && after.isIdle && before.completed === after.completed) return;
    }
  }

  /** Replaces the disk with its photograph, as it would be found after a reboot. */
  async revert(): Promise<void> {
    await this.#unmount();
    await rename(`${this.#image}.cut`, this.#image);
    await run('mount', '-o', OPTIONS, this.#image, this.dir);
  }

  async remove(): Promise<void> {
    await this.#unmount();
    await rm(this.#image);
  }

  /** A killed process keeps its files open until its last thread has ended. */
  async #unmount(): Promise<void> {
    for (let left = 600; ; left -= 1) {
      const error = await run('umount', this.dir).then(
        () => undefined,
        (cause) => cause,
      );
      if (error === undefined) return;
      if (left === 0 || !/busy/.test(error.stderr)) throw error;
      await realClock.sleep(50);
    }
  }
}
