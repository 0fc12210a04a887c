import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { expect, test } from 'vitest';
import { anchor } from '../../../support/reference/markdown.ts';

const ROOT = new URL('../../../..', import.meta.url).pathname;

const docs = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.md'))
  .map((file) => join('docs', file));
const pages = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md', 'deploy/README.md', ...docs];
const INDEX = 'docs/README.md';

function readProse(page: string): string {
  return readFileSync(join(ROOT, page), 'utf8').replace(/^ *```[\s\S]*?^ *```/gm, '');
}

/** The links to files in the repository, with paths relative to its root. */
function listLinks(page: string): { file: string; fragment: string | undefined }[] {
  return [...readProse(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]+))?\)/g)].map(
    ([, path, fragment]) => ({
      file: path ? normalize(join(dirname(page), path)) : page,
      fragment,
    }),
  );
}

function listAnchors(page: string): string[] {
  return [...readProse(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) => anchor(heading));
}

test('every link leads to an existing file and heading', () => {
  const broken = pages.flatMap((page) =>
    listLinks(page)
      .filter(
        ({ file, fragment }) =>
          !existsSync(join(ROOT, file)) || (fragment !== undefined && !listAnchors(file).includes(fragment)),
      )
      .map((link) => ({ page, ...link })),
  );
  expect(broken).toEqual([]);
});

test('the README links to the index, and the index links to every page', () => {
  expect(listLinks('README.md').map(({ file }) => file)).toContain(INDEX);
  const linked = new Set([INDEX, ...listLinks(INDEX).map(({ file }) => file)]);
  expect(docs.filter((page) => !linked.has(page))).toEqual([]);
});

test('every page that the source, a playbook or a deployment file names exists', () => {
  const named = ['src', 'playbooks', 'deploy']
    .flatMap((folder) => readdirSync(join(ROOT, folder), { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((file) => readFileSync(join(file.parentPath, file.name), 'utf8'))
    .flatMap((text) => text.match(/\bdocs\/[\w/-]+\.md/g) ?? []);
  expect(named).not.toEqual([]);
  expect(named.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
});

test('the chapters on Restate link to no chapter on the native log', () => {
  const chapters = docs.filter((page) => page.startsWith('docs/restate/'));
  expect(chapters).not.toEqual([]);
  expect(chapters.flatMap(listLinks).filter(({ file }) => file.startsWith('docs/native/'))).toEqual([]);
});

test('every source path that a page names exists', () => {
  const sources = ['src', 'test'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map(
      (file) => `/${folder}/${file}`,
    ),
  );
  const sourcePath = /`([\w./-]+\.ts|(?:src|test|core|log|engines|plans|commands)\/[\w./-]+\/)`/g;
  const missing = pages.flatMap((page) =>
    [...readProse(page).matchAll(sourcePath)]
      .map(([, path = '']) => path.replace(/\/$/, ''))
      .filter((path) => !sources.some((source) => source.endsWith(`/${path}`)))
      .map((path) => `${page}: ${path}`),
  );
  expect(missing).toEqual([]);
});
