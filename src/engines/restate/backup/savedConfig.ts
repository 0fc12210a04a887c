import { z } from 'zod';
import type { RestateConfig } from '../../../config/config.ts';
import { digestSchema, fingerprintSchema } from '../../../core/codec/common.ts';
import { createObject } from '../../../repository/documents.ts';
import type { SavedConfig } from '../../../repository/identity.ts';
import {
  decodeSigned,
  encodeDocument,
  padded,
  withDigest,
} from '../../../repository/native/snapshots/format.ts';
import { listed, type Repository, readObject } from '../../../repository/repository.ts';
import { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { Clock } from '../../../system/ports.ts';
import { recordMembers } from '../../metastore/memberList/recorded.ts';

/**
 * The configuration file of a Restate cluster, saved so that it survives the loss of the operator's machine.
 */
const savedConfigSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-config'),
  fingerprint: fingerprintSchema,
  savedAt: z.number().int().min(0),
  text: z.string().max(16 * 1024 * 1024),
  digest: digestSchema,
});

const TIME_DIGITS = 16;

export function configPrefix(fingerprint: bigint): string {
  return `restate/${fingerprint}/config/`;
}

/** Returns the intact configuration that was saved last. */
export async function loadRestateConfig(
  repository: Repository,
  fingerprint: bigint,
): Promise<SavedConfig | undefined> {
  const keys = await listed(repository, configPrefix(fingerprint), (key) => key);
  for (const key of keys.sort().reverse()) {
    const found = await readObject(repository, key, (bytes) => decodeSigned(savedConfigSchema, bytes));
    if (found?.ok && found.value.fingerprint === String(fingerprint)) return found.value;
  }
  return undefined;
}

/** The text to save, or a function that derives it from the one that was saved last. */
export type ConfigText = string | ((newest: SavedConfig | undefined) => Promise<string>);

export function textToSave(config: RestateConfig): ConfigText | undefined {
  const { text } = config;
  return text && ((newest) => recordMembers(config, text, async () => newest));
}

/** Saves a configuration, unless the one that was saved last is identical. */
export async function saveRestateConfig(
  repository: Repository,
  request: { readonly fingerprint: bigint; readonly text: ConfigText; readonly now: number },
): Promise<void> {
  const { fingerprint, now } = request;
  const newest = await loadRestateConfig(repository, fingerprint);
  const text = typeof request.text === 'string' ? request.text : await request.text(newest);
  if (newest?.text === text) return;
  // The last save must sort last, even if an earlier writer's clock was ahead.
  const savedAt = Math.max(now, (newest?.savedAt ?? 0) + 1);
  const head = { schemaVersion: 1, kind: 'restate-config', fingerprint: String(fingerprint) };
  const document = withDigest({ ...head, savedAt, text });
  const name = `${padded(savedAt, TIME_DIGITS)}-${document.digest}.json`;
  await createObject(repository, `${configPrefix(fingerprint)}${name}`, encodeDocument(document));
}

/**
 * Saves the configuration with the first backup that this process takes of each cluster, whichever command
 * takes it.
 */
export class BackupsWithConfig extends SetBackups {
  readonly #clock: Clock;
  readonly #text: ConfigText | undefined;
  readonly #saved = new Set<bigint>();

  constructor(deps: ConstructorParameters<typeof SetBackups>[0], text: ConfigText | undefined) {
    super(deps);
    this.#clock = deps.clock;
    this.#text = text;
  }

  override async write(...backup: Parameters<SetBackups['write']>): ReturnType<SetBackups['write']> {
    const written = await super.write(...backup);
    const [{ fingerprint }] = backup;
    if (this.#text !== undefined && !this.#saved.has(fingerprint))
      await saveRestateConfig(this.repository, { fingerprint, text: this.#text, now: this.#clock.now() });
    this.#saved.add(fingerprint);
    return written;
  }
}
