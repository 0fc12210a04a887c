import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  LineCounter,
  type Node,
  type Pair,
  parseDocument,
} from 'yaml';
import { INPUT_LIMITS, OverLimit, tooDeep } from '../core/limits.ts';

/** The only reader of YAML: configurations, playbooks, answers, and the configuration of etcd. */

const { yamlCharacters, yamlDepth, yamlReferences, yamlExpandedCharacters } = INPUT_LIMITS;

/** Throws an error that describes the first problem in a sentence. */
export function parseYaml(text: string): unknown {
  return toValue(parseYamlDocument(text));
}

/** Converts a result of `parseYamlDocument`, or one of its nodes. */
export function toValue(document: Document, node: Node | null = document.contents): unknown {
  // The aliases have been measured already. The library's own count takes quadratic time.
  return node?.toJS(document, { maxAliasCount: -1 }) ?? null;
}

/** Like `parseYaml`, but keeps the comments and the layout, for an edit. */
export function parseYamlDocument(text: string): Document {
  if (text.length > yamlCharacters) throw new OverLimit(`It is longer than ${yamlCharacters / 1024} KB.`);
  const lineCounter = new LineCounter();
  const document = compose(text, lineCounter);
  if (document.errors.some(({ code }) => code === 'RESOURCE_EXHAUSTION')) throw tooDeep(yamlDepth);
  const [problem] = document.errors;
  if (problem !== undefined) {
    const { line, col } = lineCounter.linePos(problem.pos[0]);
    throw new Error(`${problem.message} at line ${line}, column ${col}`);
  }
  new Expansion().measure(document.contents, 0);
  return document;
}

/**
 * The parser cannot stop at the first problem, and each character can be one. An excerpt or a stack trace for
 * each would take seconds, and so would its check for duplicate keys.
 */
function compose(text: string, lineCounter: LineCounter): Document {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return parseDocument(text, { lineCounter, logLevel: 'error', prettyErrors: false, uniqueKeys: false });
  } catch (error) {
    // The parser is recursive, and does not catch every overflow of the stack.
    throw error instanceof RangeError ? tooDeep(yamlDepth) : error;
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

interface Extent {
  readonly characters: number;
  readonly levels: number;
}

/** Checks a document as it would be if each alias were replaced by the value that it refers to. */
class Expansion {
  /** An anchor is `open` while its own value is being measured. */
  readonly #anchors = new Map<string, Extent | 'open'>();
  #references = 0;

  measure(node: unknown, depth: number): Extent {
    const anchor = isNode(node) ? node.anchor : undefined;
    if (anchor !== undefined || isAlias(node)) this.#references += 1;
    if (this.#references > yamlReferences)
      throw new OverLimit(`It has more than ${yamlReferences} anchors and aliases.`);
    if (anchor !== undefined) this.#anchors.set(anchor, 'open');
    const extent = this.#measureContent(node, depth);
    if (depth + extent.levels > yamlDepth) throw tooDeep(yamlDepth);
    if (extent.characters > yamlExpandedCharacters)
      throw new OverLimit(`Its aliases expand it to more than ${yamlExpandedCharacters / 1024} KB.`);
    // An anchor of the same name inside the value comes later, so it wins.
    if (anchor !== undefined && this.#anchors.get(anchor) === 'open') this.#anchors.set(anchor, extent);
    return extent;
  }

  #measureContent(node: unknown, depth: number): Extent {
    if (isAlias(node)) {
      const extent = this.#anchors.get(node.source);
      if (extent === 'open') throw new Error('It is circular: an alias refers to a value that contains it.');
      if (extent === undefined) throw new Error(`The alias *${node.source} has no anchor before it.`);
      return extent;
    }
    if (!isCollection(node))
      return { characters: 1 + (isScalar(node) ? (node.source?.length ?? 0) : 0), levels: 0 };
    if (depth === yamlDepth) throw tooDeep(yamlDepth);
    if (isMap(node)) assertUniqueKeys(node.items);
    let [characters, levels] = [1, 0];
    for (const item of node.items) {
      // The library would format such a key as text, once for each level of its nesting.
      if (isPair(item) && isCollection(item.key))
        throw new Error('A key is a list or a mapping. Put text that begins with a brace in quotes.');
      for (const child of isPair(item) ? [item.key, item.value] : [item]) {
        const extent = this.measure(child, depth + 1);
        characters += extent.characters;
        levels = Math.max(levels, extent.levels);
      }
    }
    return { characters, levels: levels + 1 };
  }
}

function assertUniqueKeys(pairs: readonly Pair[]): void {
  const seen = new Set<unknown>();
  for (const { key } of pairs) {
    const name = isScalar(key) ? key.value : key;
    if (seen.has(name)) throw new Error(`Map keys must be unique: "${String(name)}" appears twice.`);
    seen.add(name);
  }
}
