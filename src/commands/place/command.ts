import type { Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { shellText } from '../../core/commandLine.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { byDomain, LEVELS, type Level, type Loss, type ServerLocation } from '../../core/placement/losses.ts';
import { grownTo } from '../../core/placement/members.ts';
import { type PlaceInput, placeReport } from '../../core/placement/report.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { findVoters, newLoglet, readChains } from '../../engines/native/observe/observePlacement.ts';
import type { App } from '../shared/app.ts';
import { placeText } from './text.ts';

/**
 * `place`: reports which losses the cluster survives with its current placement. Exits with 0 if it survives
 * all losses given by `--lose` and `tolerate`, and with 3 otherwise.
 */
export const placeCommand: Command<App, 'place'> = async (app, _, options) => {
  const report = placeReport(await observePlacement(await app.connect(), options));
  app.out.result(report, () => placeText(report, app.out.isVerbose));
  return report.verdict === 'ok' ? EXIT.done : EXIT.attention;
};

async function observePlacement(
  { cluster, config }: Connection,
  options: Options<'place'>,
): Promise<PlaceInput> {
  const { configured, voters, problems: uncounted } = await findVoters(config, cluster.metaStore);
  const locations = [...config.logServers, ...configured].flatMap(({ location }) => location ?? []);
  const growTo = options.count('growTo', 1);
  const members = growTo === undefined ? voters : grownTo(configured, growTo, locations);
  const { chains, problems } = await readChains(cluster);
  return {
    cluster: { id: cluster.clusterId, name: cluster.name },
    metaStore: { kind: cluster.metaStore.description.kind, members },
    universe: config.logServers,
    fresh: newLoglet(cluster.policy, config.logServers),
    chains,
    problems: [...problems, ...(growTo === undefined ? uncounted : [])],
    asked: lossesIn(options, [...config.logServers, ...configured, ...members]),
    tolerance: config.tolerate,
  };
}

/** Parses `--lose zone=eu/a,eu/b --lose server=s1`. All the losses happen at the same time. */
function lossesIn(options: Options<'place'>, placed: readonly ServerLocation[]): Loss[] {
  const names = new Map<Level, string[]>();
  for (const text of options.texts('lose')) {
    const [kind = '', list = ''] = text.split(/=(.*)/s);
    const level = LEVELS.find((one) => one === kind);
    if (level === undefined || list === '')
      throw usageError(`--lose takes ${LEVELS.join('|')}=NAME[,NAME…], not ${JSON.stringify(text)}.`);
    const found = list.split(',').map((name) => wholeName(level, name.trim(), placed));
    names.set(level, [...new Set([...(names.get(level) ?? []), ...found])]);
  }
  return [...names].map(([level, all]) => ({ level, names: all }));
}

/** Expands a short name such as `a` to `eu/a`, if it is unambiguous. */
function wholeName(level: Level, name: string, placed: readonly ServerLocation[]): string {
  const known = [...byDomain(level, placed).keys()];
  if (known.includes(name)) return name;
  const meant = known.filter((one) => one.endsWith(`/${name}`));
  const [only] = meant;
  if (only !== undefined && meant.length === 1) return only;
  if (meant.length > 1)
    throw usageError(
      `--lose ${shellText([level])}=${name} could be ${meant.join(' or ')}: use the full name.`,
    );
  throw usageError(`There is no ${level} ${name}. Known: ${known.join(', ') || 'none'}.`);
}
