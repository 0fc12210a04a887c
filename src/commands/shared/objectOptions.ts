import { z } from 'zod';
import type { Files } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { UNTIL_FIRST_PROBLEM } from '../../core/codec/common.ts';
import { parseJson } from '../../core/codec/json.ts';
import { usageError } from '../../core/errors.ts';
import { explainLimit } from '../../core/limits.ts';
import { labelObject, type ObjectId, toObjectId } from '../../core/restate/objects/objectState.ts';
import { escapeText } from '../../core/restate/objects/objectText.ts';
import { numberedLines } from '../../core/text.ts';
import type { AdminClient } from '../../engines/restate/history/adminClient.ts';
import {
  listKeyedServices,
  listServicesWithState,
  type ObjectSelection,
} from '../../engines/restate/history/serviceState.ts';

/** Reads the options with which `restore --service` and `history diff` select objects. */
export async function selectObjects(
  files: Pick<Files, 'readText'>,
  options: Options<'restore' | 'history diff'>,
): Promise<ObjectSelection> {
  const service = options.required('service');
  const [keys, keysFrom, scope] = [options.texts('key'), options.text('keysFrom'), options.text('scope')];
  if (keys.length === 0 && keysFrom === undefined) return { service, scope };
  const listed = keysFrom === undefined ? [] : parseKeyFile(keysFrom, await files.readText(keysFrom), scope);
  const objects = [...keys.map((key) => toObjectId(key, scope)), ...listed];
  return { service, scope, objects: [...new Map(objects.map((id) => [labelObject(id), id])).values()] };
}

const scopeSchema = z.string().nullish();
/** The JSON results of `history diff` and of `history query`. */
const keyDocumentSchema = z.union([
  z
    .object({ objects: z.array(z.object({ key: z.string(), scope: scopeSchema })) })
    .transform(({ objects }) => objects),
  z
    .object({ rows: z.array(z.object({ service_key: z.string(), scope: scopeSchema })) })
    .transform(({ rows }) => rows.map(({ service_key: key, scope }) => ({ key, scope }))),
]);

/**
 * An empty list is an error, so that a failed command that produced the file is not taken for a successful
 * repair.
 */
export function parseKeyFile(name: string, content: string, scope: string | undefined): ObjectId[] {
  const text = content.replace(/^\uFEFF/, '');
  const objects = text.trimStart().startsWith('{')
    ? parseKeyDocument(name, text).map((one) => toObjectId(one.key, one.scope ?? scope))
    : Array.from(numberedLines(text), ({ line }) => toObjectId(line, scope));
  if (objects.length === 0) throw usageError(`${name} lists no key.`);
  if (objects.some(({ key, scope: own }) => /\p{Surrogate}/u.test(`${key} ${own}`)))
    throw usageError(`A key in ${name} is not valid Unicode.`);
  if (scope !== undefined && objects.some((one) => one.scope !== scope))
    throw usageError(`${name} lists objects outside the scope that --scope names.`);
  return objects;
}

function parseKeyDocument(name: string, text: string): z.infer<typeof keyDocumentSchema> {
  try {
    return keyDocumentSchema.parse(parseJson(text), UNTIL_FIRST_PROBLEM);
  } catch (error) {
    throw usageError(
      `${name} is not the JSON result of \`history diff\`, ` +
        `or of a \`history query\` that selects service_key.${explainLimit(error)}`,
    );
  }
}

/**
 * Throws unless one of these clusters knows the service, so that a misspelt name is not reported as "no
 * difference".
 */
export async function assertServiceExists(service: string, admins: readonly AdminClient[]): Promise<void> {
  const known = new Set<string>();
  for (const list of [listKeyedServices, listServicesWithState])
    for (const admin of admins) {
      for (const name of await list(admin)) known.add(name);
      if (known.has(service)) return;
    }
  const names = [...known].sort().join(', ') || 'none';
  throw usageError(
    `There is no virtual object or workflow named "${escapeText(service)}". These services exist: ${names}.`,
  );
}
