import { isDeepStrictEqual } from 'node:util';
import { type Document, isMap, isNode, isScalar, stringify } from 'yaml';
import { parseYamlDocument, toValue } from './yaml.ts';

/** Sets the key at `path` of a configuration. The value `undefined` removes the key. */
export type ConfigEdit = readonly [path: readonly (string | number)[], value: unknown];

/**
 * Applies edits to a configuration file and keeps its comments. If no value changes, the text is returned as
 * it is.
 */
export function editConfig(text: string, edits: readonly ConfigEdit[]): string {
  const document = tryParse(text);
  if (document === undefined) return text;
  let isChanged = false;
  for (const [path, value] of edits) {
    const current = document.getIn(path);
    if (isDeepStrictEqual(isNode(current) ? toValue(document, current) : current, value)) continue;
    if (value === undefined) document.deleteIn(path);
    else document.setIn(path, document.createNode(value));
    isChanged = true;
  }
  if (!isChanged) return text;
  // The repository stays last, so that the lines that `keys create` prints can be appended to the file.
  const isRepository = ({ key }: { key: unknown }): number =>
    Number((isScalar(key) ? key.value : key) === 'repository');
  if (isMap(document.contents)) document.contents.items.sort((a, b) => isRepository(a) - isRepository(b));
  return document.toString({ lineWidth: 0 });
}

/** Invalid text is passed on as it is, and the code that loads the configuration reports its problem. */
function tryParse(text: string): Document | undefined {
  try {
    return parseYamlDocument(text);
  } catch {
    return undefined;
  }
}

interface Entry {
  readonly cluster?: { readonly id?: string; readonly fingerprint?: string; readonly name?: string };
}

/**
 * Reduces a file that describes several clusters to the one with this id or fingerprint, or else this name.
 * Any other text is returned as it is.
 */
export function extractCluster(
  text: string,
  wanted: { readonly id: string; readonly name?: string },
): string {
  const document = tryParse(text);
  if (document === undefined || !isMap(document.get('clusters'))) return text;
  const entries = Object.values((toValue(document) as { clusters: Record<string, Entry | null> }).clusters);
  const entry =
    entries.find((one) => (one?.cluster?.id ?? one?.cluster?.fingerprint) === wanted.id) ??
    entries.find((one) => wanted.name !== undefined && one?.cluster?.name === wanted.name);
  return entry === undefined ? text : stringify(entry, { lineWidth: 0 });
}
