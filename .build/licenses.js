import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const read = (...parts) => readFileSync(join(...parts), 'utf8').trim();

/** The licence files of C libraries that are compiled into a package's addon. */
const COMPILED_IN = {
  lmdb: [
    'dependencies/lmdb/libraries/liblmdb/COPYRIGHT',
    'dependencies/lmdb/libraries/liblmdb/LICENSE',
    'dependencies/lz4/lib/LICENSE',
  ],
};

/** The standard texts, for packages that name a licence but do not include its text. */
const STANDARD = {
  'Apache-2.0': () => read(ROOT, 'LICENSE').split('APPENDIX')[0].trim(),
  ISC: (author) => `Copyright (c) ${author}\n\n${read(ROOT, '.build/ISC.txt')}`,
  MIT: (author) => `Copyright (c) ${author}\n\n${read(ROOT, '.build/MIT.txt')}`,
};

/**
 * Returns the licence texts of the packages in these directories, because licences require that their text is
 * distributed with the code. Packages with the same text are listed together.
 */
export function collectLicenses(directories) {
  const users = new Map();
  for (const directory of directories) {
    const manifest = JSON.parse(read(directory, 'package.json'));
    const text = findText(directory, manifest);
    const title = `${manifest.name} ${manifest.version} (${manifest.license})`;
    users.set(text, (users.get(text) ?? new Set()).add(title));
  }
  const sections = [...users].map(([text, titles]) => [...[...titles].sort(), '', text].join('\n'));
  return `${sections.sort().join(`\n\n${'-'.repeat(80)}\n\n`)}\n`;
}

function findText(directory, { name, license, author }) {
  const files = readdirSync(directory);
  const matching = (pattern) => files.filter((file) => pattern.test(file));
  const texts = matching(/^((un)?licen[cs]e|copying)/i).map((file) => read(directory, file));
  if (texts.length === 0) {
    const [readme] = matching(/^readme/i);
    const quoted =
      readme && /^Copyright.*\s+Permission is hereby[\s\S]*?SOFTWARE\.$/m.exec(read(directory, readme));
    const text = quoted?.[0] ?? STANDARD[license]?.(author?.name ?? author ?? `the authors of ${name}`);
    if (text === undefined) throw new Error(`${name} has no licence text. Add ${license} to STANDARD.`);
    texts.push(text);
  }
  const others = [...matching(/^notice/i), ...(COMPILED_IN[name] ?? [])];
  return [...texts, ...others.map((file) => read(directory, file))].join('\n\n');
}
