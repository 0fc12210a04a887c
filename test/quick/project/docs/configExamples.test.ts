import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { parseConfigText } from '../../../../src/config/parse.ts';
import { clusterConfigSchema } from '../../../../src/config/schema/native.ts';
import { restateConfigSchema } from '../../../../src/config/schema/restate.ts';

type Settings = Readonly<Record<string, unknown>>;

const ROOT = new URL('../../../..', import.meta.url).pathname;
const read = (file: string): string => readFileSync(join(ROOT, file), 'utf8');

/** Most examples are fragments, so they are added to the configuration of a small cluster. */
const NATIVE: Settings = {
  cluster: { name: 'orders', id: '0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d' },
  metaStore: { kind: 'etcd', endpoints: ['http://127.0.0.1:2379'] },
  logServers: ['a', 'b', 'c'].map((id, index) => ({
    id,
    url: `http://127.0.0.1:710${index}`,
    location: `eu/${id}`,
  })),
};
const RESTATE: Settings = {
  driver: 'restate',
  cluster: { name: 'orders' },
  addresses: ['http://127.0.0.1:5122'],
  partitionSnapshots: { url: 's3://snapshots/orders' },
};

/** The keys that show a YAML block to be a playbook, a Kubernetes object or the values of the Helm chart. */
const FOREIGN_KEYS = ['schemaVersion', 'apiVersion']
  .concat(Object.keys(parse(read('deploy/chart/values.yaml'))))
  .filter((key) => !(key in restateConfigSchema.shape));

const pages = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.md'))
  .map((file) => join('docs', file));

const blocks = ['README.md', ...pages].flatMap((page) =>
  [...read(page).matchAll(/^ *```ya?ml\n([\s\S]*?)^ *```/gm)].map(([, text = ''], index) => ({
    page,
    number: index + 1,
    text,
  })),
);

/** A page for both engines may show the keys of either. An example with common keys must load on both. */
function chooseClusters(page: string, example: Settings): Settings[] {
  if (page.startsWith('docs/native/')) return [NATIVE];
  if (page.startsWith('docs/restate/')) return [RESTATE];
  const keys = Object.keys(example);
  if (keys.some((key) => !(key in clusterConfigSchema.shape))) return [RESTATE];
  if (keys.some((key) => !(key in restateConfigSchema.shape))) return [NATIVE];
  return [NATIVE, RESTATE];
}

/** An example that names no kind of MetaStore extends the one that the cluster has. */
function combine(cluster: Settings, example: Settings): string {
  const metaStore = example.metaStore as Settings | undefined;
  if (metaStore === undefined || 'kind' in metaStore) return stringify({ ...cluster, ...example });
  return stringify({
    ...cluster,
    ...example,
    metaStore: { ...(cluster.metaStore as Settings), ...metaStore },
  });
}

function isConfiguration(example: Settings): boolean {
  return !FOREIGN_KEYS.some((key) => key in example);
}

test.each(blocks)('YAML example $number of $page is valid', ({ page, text }) => {
  const example: Settings = parse(text);
  if (!isConfiguration(example)) return;
  for (const cluster of chooseClusters(page, example))
    expect(() => parseConfigText(combine(cluster, example), page)).not.toThrow();
});

test('the examples are found on the pages of both engines', () => {
  const folders = blocks
    .filter(({ text }) => isConfiguration(parse(text)))
    .map(({ page }) => page.split('/')[1]);
  expect(folders).toEqual(expect.arrayContaining(['native', 'reference', 'restate']));
});

test('every form of `durability` that the reference lists loads as it is written', () => {
  const description = clusterConfigSchema.shape.durability.description ?? '';
  const forms = [...description.matchAll(/`([^`]+)`/g)].map(([, form = '']) => form.replace(/[KZ]/g, '2'));
  expect(forms).toContain('{zone: 2, node: 2}');
  for (const form of forms) {
    const load = (value: string) => parseConfigText(`${stringify(NATIVE)}durability: ${value}`, 'example');
    expect(load(form)).toEqual(load(JSON.stringify(form)));
  }
});
