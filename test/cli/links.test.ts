import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { expect, test } from 'vitest';
import { anchor } from '../support/reference/markdown.ts';

const ROOT = new URL('../..', import.meta.url).pathname;

const docs = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.md'))
  .map((file) => join('docs', file));
const pages = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md', ...docs];
const INDEX = 'docs/README.md';

/** The paths in the messages, playbooks, alert rules and sources of the releases up to d245e23f. */
const RELEASED_PATHS = [
  'docs/errors.md',
  'docs/formats.md',
  'docs/playbooks.md',
  'docs/protocol.md',
  'docs/reference/library.md',
  'docs/operations/Containerfile',
  'docs/operations/backup-follow.yaml',
  'docs/operations/backup.md',
  'docs/operations/compose.yaml',
  'docs/operations/lost-etcd-majority.md',
  'docs/operations/object-stores.md',
  'docs/operations/restate-backups.md',
  'docs/operations/restate-history.md',
  'docs/operations/restate-point-in-time.md',
  'docs/operations/restate-standby.md',
  'docs/operations/restate.md',
  'docs/operations/restore-points.md',
  'docs/operations/running-a-cluster.md',
];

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

/** A page that has moved leaves a short note that links to its new place. */
function hasMoved(page: string): boolean {
  return readFileSync(join(ROOT, page), 'utf8').length < 600 && listLinks(page).length > 0;
}

test('the README links to the index, and the index links to every page', () => {
  expect(listLinks('README.md').map(({ file }) => file)).toContain(INDEX);
  const linked = new Set([INDEX, ...listLinks(INDEX).map(({ file }) => file)]);
  expect(docs.filter((page) => !linked.has(page) && !hasMoved(page))).toEqual([]);
});

test('every path that a release has named still exists', () => {
  expect(RELEASED_PATHS.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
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
  const sourcePath = /`([\w./-]+\.ts|(?:src|test|core|log|engines|plans|verbs)\/[\w./-]+\/)`/g;
  const missing = pages.flatMap((page) =>
    [...readProse(page).matchAll(sourcePath)]
      .map(([, path = '']) => path.replace(/\/$/, ''))
      .filter((path) => !sources.some((source) => source.endsWith(`/${path}`)))
      .map((path) => `${page}: ${path}`),
  );
  expect(missing).toEqual([]);
});
