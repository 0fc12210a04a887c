import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { parseYaml } from '../../../config/yaml.ts';
import { replaceFile } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import { freePorts } from '../../../system/network.ts';
import { paths, type Sandbox, saveSandbox } from '../layout.ts';
import { nodeConfig, nodeConfigPath, restateSandboxConfig } from './members.ts';

/**
 * Lays out a sandbox of empty nodes for a standby of `production`, and starts none of them. It shares
 * production's application and repository. `settings` replace parts of its configuration file.
 */
export async function createSecondSite(
  production: Sandbox,
  dir: string,
  settings: object = {},
): Promise<Sandbox> {
  const { restate } = production.state;
  if (restate === undefined) throw new Error(`${production.dir} is not a Restate sandbox`);
  const names = restate.nodes.map((_, index) => `b${index + 1}`);
  const ports = await freePorts(3 * names.length);
  const take = (): number => ports.shift() ?? 0;
  const site: Sandbox = {
    dir,
    state: {
      ...production.state,
      metaStore: { kind: 'builtin', members: [] },
      logServers: names.map((id) => ({ id, port: take(), location: 'local/z2/r1' })),
      restate: { ...restate, nodes: names.map((id) => ({ id, adminPort: take(), ingressPort: take() })) },
    },
  };
  await mkdir(join(dir, 'nodes'), { recursive: true });
  await saveSandbox(site);
  for (const id of names) await replaceFile(nodeConfigPath(dir, id), nodeConfig(site, id));
  const { cluster, repository } = parseSections(await readText(paths.config(production.dir)));
  await replaceFile(
    paths.config(dir),
    stringify({ ...parseSections(restateSandboxConfig(site)), cluster, repository, ...settings }),
  );
  return site;
}

function parseSections(text: string): Record<string, unknown> {
  return parseYaml(text) as Record<string, unknown>;
}
