import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { expect, test } from 'vitest';
import { anchor } from '../support/reference/markdown.ts';

const ROOT = new URL('../..', import.meta.url).pathname;

const docs = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.md'))
  .map((file) => join('docs', file));
const pages = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md', ...docs];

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

test('the README links to every page', () => {
  const linked = new Set(listLinks('README.md').map(({ file }) => file));
  expect(docs.filter((page) => !linked.has(page))).toEqual([]);
});

test('every source path that a page names exists', () => {
  const sources = ['src', 'test'].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map(
      (file) => `/${folder}/${file}`,
    ),
  );
  const sourcePath = /`([\w./-]+\.ts|(?:src|test|core|log|engines|plans|verbs)\/[\w./-]+\/)`/g;
  const missing = pages.flatMap((page) =>
    [...readProse(page).matchAll(sourcePath)]
      .map(([, path = '']) => path.replace(/\/$/, ''))
      .filter((path) => !sources.some((source) => source.endsWith(`/${path}`)))
      .map((path) => `${page}: ${path}`),
  );
  expect(missing).toEqual([]);
});
