import { METASTORE_FORMS, parseMetaStore } from '../config/normalize.ts';
import { describeValue } from '../config/problems.ts';
import { usageError } from '../core/errors.ts';
import type { EvidenceOptions } from '../core/evidence.ts';
import { SECOND_MS } from '../core/quantities.ts';
import type { Files } from './app.ts';
import type { Options } from './options.ts';

/**
 * The evidence that the flags name. Local paths are made absolute, so that a run can be resumed from another
 * directory.
 */
export function evidenceFrom(app: Files, options: Options<'rebuild-metastore'>): EvidenceOptions {
  const into = options.text('into');
  return {
    useRepository: options.flag('backup'),
    backups: options.texts('fromBackup'),
    caches: options.texts('fromCaches').map(app.absolute),
    metaStores: options.texts('fromMetastore').map((text) => locate(app, '--from-metastore', text)),
    dataDirs: options.texts('fromDataDir').map(app.absolute),
    ...(into !== undefined && { into: locate(app, '--into', into) }),
  };
}

/** An address is printed and saved with the plan, so it must not hold a password. */
function locate(app: Files, flag: string, text: string): string {
  const found = parseMetaStore(text);
  if (found === undefined) throw usageError(`${flag} takes ${METASTORE_FORMS}, not ${describeValue(text)}.`);
  if ('dir' in found) return app.absolute(found.dir);
  if (/\/\/[^/]*@/.test(text)) throw usageError(`${flag} takes an address without a user and password.`);
  return text;
}

/**
 * Long enough to verify all entries of a small cluster. For a large one, the plan reports that the check
 * is incomplete.
 */
const CHECK_SECONDS = 10;

/** How long each server may spend verifying its entries for a plan. */
export function parseCheckTime(options: Options<'rebuild-metastore' | 'force-new-cluster'>): {
  readonly checkMs?: number;
} {
  const checkMs =
    options.duration('checkEntries', { bare: SECOND_MS, least: 0 }) ?? CHECK_SECONDS * SECOND_MS;
  return checkMs === 0 ? {} : { checkMs };
}
