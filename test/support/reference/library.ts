import { readFileSync } from 'node:fs';
import { code, codeBlock, page, table } from './markdown.ts';

const API = new URL('../../../src/api.ts', import.meta.url);

/** An optional doc comment. The first group is its text. */
const COMMENT = String.raw`(?:/\*\*((?:(?!\*/)[\s\S])*)\*/\s*)?`;
/** An exported function, or an exported interface with its body. */
const DECLARATION = new RegExp(
  String.raw`${COMMENT}^export (?:declare )?((?:function|interface) (\w+)[^;{]*)(?:;|\{\n([\s\S]*?)^\})`,
  'gm',
);
const MEMBER = new RegExp(String.raw`${COMMENT}(\w[^;]*);`, 'g');

const INTRODUCTION = `This page lists everything that the \`vlog-dr\` package exports. Positions are \`bigint\` values, and failures are thrown as
[\`LogError\`](#logerror). [The client library](../native/client.md) has examples and the guarantees.`;

export function libraryPage(): string {
  const source = readFileSync(API, 'utf8');
  const declarations = [...source.matchAll(DECLARATION)];
  if (declarations.length !== source.match(/^export /gm)?.length)
    throw new Error('src/api.ts exports a kind of declaration that this generator cannot describe.');
  return page('Library reference', 'src/api.ts', [INTRODUCTION, ...declarations.flatMap(section)]);
}

function section([, comment = '', head = '', name = '', body = '']: RegExpMatchArray): string[] {
  const members = [...body.matchAll(MEMBER)].map(([, about = '', signature = '']) => [
    code(unwrap(signature).replace(/^readonly /, '')),
    unwrap(about),
  ]);
  return [
    `## ${name}`,
    codeBlock('ts', [head.trim()]),
    unwrap(comment),
    table(['Member', 'Description'], members),
  ];
}

/** Joins the lines of a comment or a signature. */
function unwrap(text: string): string {
  return text.replace(/\s*\n\s*(\* ?)?/g, ' ').trim();
}
