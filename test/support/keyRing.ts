import { appendFile, readFile, rm } from 'node:fs/promises';
import { parse, stringify } from 'yaml';
import { replaceFile } from '../../src/system/files.ts';
import type { CliSandbox } from './cli.ts';
import { realClock } from './realClock.ts';

/** Follows the steps that `keys create` and `keys rotate` print. The commands run on the first machine. */
export class KeyRing {
  settings?: { trusted?: string[]; file?: string; recipients?: string[]; identity?: string };
  /** The number of times that the configuration was edited. */
  edits = 0;
  readonly #cli: CliSandbox;
  readonly #configs: readonly string[];

  constructor(...machines: CliSandbox[]) {
    [this.#cli] = machines;
    this.#configs = machines.map((machine) => machine.file('vlog-dr.yaml'));
  }

  async create(): Promise<void> {
    const { key, file } = await this.#cli.json(0, 'keys', 'create');
    await this.configure({ trusted: [key], file });
    await this.#revoke('unsigned');
    const identity = await this.#cli.json(0, 'keys', 'create', '--encryption');
    await this.configure({ recipients: [identity.key], identity: identity.file });
  }

  async rotate(afterStep = () => realClock.sleep(2_000)): Promise<void> {
    await this.#rotateSigningKey(afterStep);
    await this.#rotateIdentity(afterStep);
  }

  async #rotateSigningKey(afterStep: () => Promise<void>): Promise<void> {
    const old = this.settings;
    const { key, file } = await this.#cli.json(0, 'keys', 'rotate');
    for (const step of [
      () => this.configure({ trusted: [...old.trusted, key] }),
      () => this.configure({ file }),
      () => this.#revoke(old.trusted[0]),
      () => this.configure({ trusted: [key] }).then(() => rm(old.file)),
      () => this.#cli.must(0, 'backup'),
    ])
      await step().then(afterStep);
  }

  async #rotateIdentity(afterStep: () => Promise<void>): Promise<void> {
    const { key, file } = await this.#cli.json(0, 'keys', 'rotate', '--encryption');
    for (const step of [
      async () => appendFile(this.settings.identity, await readFile(file)),
      () => this.configure({ recipients: [key] }),
      () => this.#cli.must(0, 'backup'),
    ])
      await step().then(afterStep);
  }

  async configure(changes: KeyRing['settings']): Promise<void> {
    this.edits += 1;
    this.settings = { ...this.settings, ...changes };
    for (const file of this.#configs) {
      const config = parse(await readFile(file, 'utf8'));
      config.repository.keys = this.settings;
      await replaceFile(file, stringify(config));
    }
  }

  #revoke(key: string) {
    return this.#cli.must(0, 'keys', 'revoke', key, '--apply', '--yes');
  }
}
