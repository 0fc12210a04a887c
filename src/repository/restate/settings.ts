import { z } from 'zod';
import { canonicalJson } from '../../core/canonical.ts';
import { digestSchema, type Frozen, fingerprintSchema } from '../../core/codec/common.ts';
import type { ApplicationSettings } from '../../core/restate/application/applicationSettings.ts';
import { createObject } from '../documents.ts';
import { decodeSigned, encodeDocument, padded, withDigest } from '../native/snapshots/format.ts';
import { listed, type Repository, readObject } from '../repository.ts';

/** The settings of a cluster's nodes. A new object is written only when they change. */
const savedSettingsSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('restate-settings'),
  fingerprint: fingerprintSchema,
  savedAt: z.number().int().min(0),
  settings: z.record(z.string(), z.array(z.string())),
  digest: digestSchema,
});
type SavedSettings = Frozen<z.infer<typeof savedSettingsSchema>>;

const TIME_DIGITS = 16;

export function settingsPrefix(fingerprint: bigint | string): string {
  return `restate/${fingerprint}/settings/`;
}

/** Returns the intact settings that were saved last. Releases up to 0.4.0 saved none. */
export async function loadSettings(
  repository: Repository,
  fingerprint: bigint | string,
): Promise<SavedSettings | undefined> {
  const keys = await listed(repository, settingsPrefix(fingerprint), (key) => key);
  for (const key of keys.sort().reverse()) {
    const found = await readObject(repository, key, (bytes) => decodeSigned(savedSettingsSchema, bytes));
    if (found?.ok && found.value.fingerprint === String(fingerprint)) return found.value;
  }
  return undefined;
}

export async function saveSettings(
  repository: Repository,
  fingerprint: bigint,
  { settings, now }: { readonly settings: ApplicationSettings; readonly now: number },
): Promise<void> {
  const newest = await loadSettings(repository, fingerprint);
  if (newest !== undefined && canonicalJson(newest.settings) === canonicalJson(settings)) return;
  // The last save must sort last, even if an earlier writer's clock was ahead.
  const savedAt = Math.max(Math.floor(now), (newest?.savedAt ?? 0) + 1);
  const head = { schemaVersion: 1, kind: 'restate-settings', fingerprint: String(fingerprint) };
  const document = withDigest({ ...head, savedAt, settings });
  const name = `${padded(savedAt, TIME_DIGITS)}-${document.digest}.json`;
  await createObject(repository, `${settingsPrefix(fingerprint)}${name}`, encodeDocument(document));
}
