import type { ObjectProblem } from '../../../../repository/checks/problem.ts';
import type { SavedConfig } from '../../../../repository/identity.ts';

interface StoredConfig {
  readonly prefix: string;
  /** Returns the newest intact configuration. */
  load(): Promise<SavedConfig | undefined>;
  save(): Promise<unknown>;
}

/**
 * Notices if the newest saved configuration is lost. It accepts a later one with any text, because two
 * followers would otherwise keep replacing each other's.
 */
export class ConfigWatch {
  readonly #stored: StoredConfig;
  #savedAt = 0;

  constructor(stored: StoredConfig) {
    this.#stored = stored;
  }

  async check(): Promise<ObjectProblem[]> {
    const savedAt = (await this.#stored.load())?.savedAt ?? -1;
    this.#savedAt = Math.max(this.#savedAt, savedAt);
    if (savedAt === this.#savedAt) return [];
    return [
      { key: this.#stored.prefix, state: 'missing', problem: 'It held the newest saved configuration.' },
    ];
  }

  async repair(): Promise<void> {
    await this.#stored.save();
    this.#savedAt = 0;
  }
}
