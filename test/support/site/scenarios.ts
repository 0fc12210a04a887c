import { rotate } from '../rotation.ts';
import { LOST_MAJORITY, METASTORE_SCENARIOS } from './metaStoreScenarios.ts';
import { REPOSITORY_SCENARIOS } from './repositoryScenarios.ts';
import { RESTATE_SCENARIOS } from './restateScenarios.ts';
import { SERVER_SCENARIOS } from './serverScenarios.ts';
import { LARGE_TOTAL_LOSS } from './totalLoss.ts';

const OTHERS = [...METASTORE_SCENARIOS, ...SERVER_SCENARIOS, ...REPOSITORY_SCENARIOS];
export const NATIVE_SCENARIOS = [...LOST_MAJORITY, ...OTHERS, LARGE_TOTAL_LOSS];

/**
 * Selects a lost majority and one other scenario, unless `SITE_SCENARIOS` is `all`, a shard such as `1/2`, or a
 * list of names. `append-first` restores 2 GiB, and runs only if it is named.
 */
export function selectScenarios(): string[] {
  const listNames = (...scenarios: { name: string }[]) => scenarios.map(({ name }) => name);
  const [majority, others] = [listNames(...LOST_MAJORITY), listNames(...OTHERS, ...RESTATE_SCENARIOS)];
  const all = [...majority, ...others];
  const wanted = process.env.SITE_SCENARIOS;
  if (!wanted) return [...rotate('site: lost majority', majority), ...rotate('site: other', others)];
  const [shard, shards] = wanted.split('/').map(Number);
  if (shard >= 1 && shard <= shards) return all.filter((_, index) => index % shards === shard - 1);
  const named = wanted === 'all' ? all : wanted.split(',');
  if (named.every((name) => all.includes(name) || name === LARGE_TOTAL_LOSS.name)) return named;
  throw new Error(`SITE_SCENARIOS takes \`all\`, a shard such as 1/2, or some of: ${all.join(', ')}`);
}
