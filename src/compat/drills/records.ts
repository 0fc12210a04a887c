import { readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { sha256 } from '../../core/canonical.ts';
import { decodeJson } from '../../core/codec/chain.ts';
import { toJson } from '../../core/codec/common.ts';
import { DrError } from '../../core/errors.ts';
import { type DrillResult, drillResultSchema } from '../../lab/drill/result.ts';
import { orMissing, syncDirectory } from '../../system/durableFile.ts';
import { createNewFile, errorCode, orDiskError } from '../../system/files.ts';
import { renderPage } from '../html.ts';

/**
 * The records that `drill run --report` writes, one directory for each run. The manifest is written last. It
 * holds the digests of the record's files and of the previous manifest, so a changed or removed record can be
 * detected.
 */

const MANIFEST = 'manifest.json';
/** Release 0.2.0 wrote only these files, and no manifest. */
const PLAIN_FILES = ['report.md', 'result.json'];

const manifestSchema = z.strictObject({
  schemaVersion: z.literal(1),
  record: z.string(),
  previous: z.string().nullable(),
  files: z.array(
    z.strictObject({ name: z.string(), bytes: z.number().int().min(0), sha256: z.string().length(64) }),
  ),
});
type Manifest = z.infer<typeof manifestSchema>;

/** The earliest records have no `lost`. */
const storedResultSchema = drillResultSchema.extend({ lost: drillResultSchema.shape.lost.default([]) });

export interface CheckedRecord {
  readonly record: string;
  readonly problems: readonly string[];
  /** False for a record of 0.2.0, which can be read but has no digests to check. */
  readonly hasManifest: boolean;
  /** Absent if it cannot be read. */
  readonly result?: DrillResult;
}

/** Adds the HTML report and the manifest to a record that holds its result and its Markdown report. */
export async function completeRecord(path: string): Promise<void> {
  const record = basename(path);
  await createNewFile(
    join(path, 'report.html'),
    await renderPage(await readFile(join(path, 'report.md'), 'utf8')),
  );
  const files = await Promise.all(
    [...PLAIN_FILES, 'report.html'].map(async (name) => {
      const bytes = await readFile(join(path, name));
      return { name, bytes: bytes.length, sha256: sha256(bytes) };
    }),
  );
  const manifest: Manifest = { schemaVersion: 1, record, previous: await findPreviousDigest(path), files };
  await createNewFile(join(path, MANIFEST), `${toJson(manifest, 2)}\n`);
  await orDiskError(path, () => syncDirectory(path));
}

async function findPreviousDigest(path: string): Promise<string | null> {
  const earlier = (await listRecords(dirname(path))).filter((record) => record < basename(path));
  for (const record of earlier.reverse()) {
    const manifest = await readIfPresent(join(dirname(path), record, MANIFEST));
    if (manifest !== undefined) return sha256(manifest);
  }
  return null;
}

/** Names begin with the time, so they sort oldest first. */
async function listRecords(directory: string): Promise<string[]> {
  try {
    const entries = await readdir(directory, { withFileTypes: true });
    return entries
      .flatMap((one) => (one.isDirectory() && /^\d{8}T\d{9}Z-/.test(one.name) ? [one.name] : []))
      .sort();
  } catch (cause) {
    if (errorCode(cause) === 'ENOENT') return [];
    const message = `${directory} cannot be read (${errorCode(cause) ?? String(cause)}). Nothing was done.`;
    throw new DrError('E_USAGE', { message, cause });
  }
}

/** Compares every record with its manifest, and every manifest with the previous one. */
export async function checkRecords(directory: string): Promise<CheckedRecord[]> {
  const checked: CheckedRecord[] = [];
  let previous: { readonly record: string; readonly digest: string } | undefined;
  for (const record of await listRecords(directory)) {
    const path = join(directory, record);
    const manifest = await readIfPresent(join(path, MANIFEST));
    const result = decodeJson(storedResultSchema, String(await readIfPresent(join(path, 'result.json'))));
    const problems =
      manifest === undefined ? await checkPlain(path) : await checkManifest(path, manifest, previous);
    if (!result.ok) problems.push('Its result cannot be read.');
    const hasManifest = manifest !== undefined;
    checked.push({ record, problems, hasManifest, ...(result.ok && { result: result.value }) });
    if (manifest !== undefined) previous = { record, digest: sha256(manifest) };
  }
  return checked;
}

async function checkPlain(path: string): Promise<string[]> {
  const isPlain = (await readdir(path)).sort().join() === PLAIN_FILES.join();
  return isPlain ? [] : ['It has no manifest: writing was interrupted, or the manifest was removed.'];
}

async function checkManifest(
  path: string,
  text: Buffer,
  previous: { readonly record: string; readonly digest: string } | undefined,
): Promise<string[]> {
  const decoded = decodeJson(manifestSchema, text.toString());
  if (!decoded.ok) return [`Its manifest cannot be read: ${decoded.problem}`];
  const manifest = decoded.value;
  const expected = [MANIFEST, ...manifest.files.map(({ name }) => name)];
  const present = await readdir(path);
  const problems = present.flatMap((name) =>
    expected.includes(name) ? [] : `${name} is not in its manifest.`,
  );
  if (manifest.record !== basename(path)) problems.push(`Its manifest belongs to ${manifest.record}.`);
  for (const { name, sha256: digest } of manifest.files) {
    if (!present.includes(name)) problems.push(`${name} is missing.`);
    else if (sha256(await readFile(join(path, name))) !== digest) problems.push(`${name} was changed.`);
  }
  if (manifest.previous === (previous?.digest ?? null)) return problems;
  const gap =
    previous === undefined
      ? 'The record that precedes it is missing.'
      : `It does not follow ${previous.record}: a record between them is missing, or that one was changed.`;
  return [...problems, gap];
}

function readIfPresent(file: string): Promise<Buffer | undefined> {
  return readFile(file).catch(orMissing);
}

/** Returns `null` if no run measured the value. */
export function computeSpread(values: readonly (number | null)[]) {
  const sorted = values.filter((value) => value !== null).sort((a, b) => a - b);
  const [least] = sorted;
  const most = sorted.at(-1);
  if (least === undefined || most === undefined) return null;
  const middle = (sorted.length - 1) / 2;
  const median = ((sorted[Math.floor(middle)] ?? least) + (sorted[Math.ceil(middle)] ?? most)) / 2;
  return { least, median: Math.round(median), most };
}
