import { expect, it } from 'vitest';
import { parseConfig, parseConfigText } from '../../../src/config/parse.ts';
import { parseAnswers } from '../../../src/guide/parse.ts';

const TEXT = `driver: native
cluster: {name: "007", id: 6f1c2a0e-52b7-4c43-9d0a-3e8b7a41c905}
metaStore:
  kind: etcd
  endpoints: ["http://127.0.0.1:2379"]
  processControl: {kind: systemd, sudo: false, ssh: {port: 22}}
logServers:
  - {id: S1, url: "http://127.0.0.1:7001", location: EU/a/1}
durability: {node: 1}
repository: {url: "file:///Backups", mode: required}
timeouts: {requestMs: 5000}
`;
const parse = (text: string) => parseConfigText(text, 'vlog-dr.yaml');

const RESPELLED = TEXT.replace(/native|etcd|systemd|required/g, (word) => word.toUpperCase())
  .replace(/: (\d+)}/g, ': "$1"}')
  .replace('false', '"No"');

it('accepts keywords in any case and quoted numbers, and leaves names and paths as they are', () => {
  expect(parse(RESPELLED)).toEqual(parse(TEXT));
});

it('still refuses a wrong --cluster for such a file', () => {
  const context = { file: 'f', resolveFromFile: String, resolveFromHere: String, defaultStateDir: String };
  expect(() => parseConfig({ text: RESPELLED, context, overrides: {}, cluster: 'other' })).toThrow(
    '--cluster',
  );
});

it.each([
  ['5000', '"5.000"'],
  ['5000', '""'],
  ['5000', '"0"'],
  ['etcd', '"Consul"'],
  ['false', '"maybe"'],
])('rejects %s written as %s, and quotes the value as it was written', (right, wrong) => {
  expect(() => parse(TEXT.replace(right, wrong))).toThrow(`received ${wrong}`);
});

it.each([
  [TEXT.replace('kind: etcd', 'kind:\u00a0etcd'), /line 4, column 8: .* a non-breaking space/],
  [TEXT.replace(/^ {2}/gm, '\u00a0\u00a0'), /line 4, column 1 \(first of 4 lines\): .* a non-breaking space/],
  [`\`\`\`yaml\n${TEXT}\`\`\`\n`, /line 1, .* a Markdown code fence/],
  [TEXT.replace('"007"', '“007”'), /line 2, .* a typographic quote/],
  [TEXT.replace('timeouts', '\u200btimeouts'), /line 11, .* an invisible character/],
])('names the pasted character in a rejected file (%#)', (text, message) => {
  expect(() => parse(text)).toThrow(message);
});

it('does not blame a non-breaking space in a comment', () => {
  expect(() => parse(`# a\u00a0b\n${TEXT}typo: 1`)).toThrow(/^(?!.*non-breaking).*typo/s);
});

it('names a code fence in an answers file', () => {
  expect(() => parseAnswers('```\nschemaVersion: 1\n```', 'answers.yaml')).toThrow('Markdown code fence');
});
