import type { z } from 'zod';
import { DrError } from '../core/errors.ts';
import { type AnyConfig, type Config, type ConfigProblem, ENVIRONMENT } from './config.ts';
import { type ConfigOverrides, type ConfigPaths, normalize, normalizeRestate } from './normalize.ts';
import { findPathsWithScheme } from './paths.ts';
import { configError, problemLine } from './problems.ts';
import { ruleProblems } from './rules.ts';
import { clusterConfigSchema } from './schema/native.ts';
import { restateConfigSchema } from './schema/restate.ts';
import { namedClustersSchema } from './schema.ts';
import { findPastedCharacters, parseLeniently } from './spelling.ts';
import { parseYaml } from './yaml.ts';

interface ParseRequest {
  readonly text: string;
  readonly context: ConfigPaths;
  readonly overrides: ConfigOverrides;
  /** The value of `--cluster`. It is needed only if the file describes several clusters. */
  readonly cluster?: string;
}

/**
 * Parses a configuration file and returns the requested cluster. Throws `E_CONFIG` with a list of all
 * problems.
 */
export function parseConfig(request: ParseRequest): AnyConfig {
  try {
    return parseCluster(request);
  } catch (error) {
    const pasted = findPastedCharacters(request.text);
    if (!(error instanceof DrError) || pasted.length === 0) throw error;
    const { problems = [] } = error.context as { readonly problems?: readonly ConfigProblem[] };
    throw new DrError(error.code, {
      message: [error.message, 'The text seems to be pasted:', ...pasted.map(problemLine)].join('\n'),
      hint: error.hint,
      context: { ...error.context, problems: [...problems, ...pasted] },
      cause: error,
    });
  }
}

function parseCluster({ text, context, overrides, cluster }: ParseRequest): AnyConfig {
  const { file } = context;
  const chosen = chooseCluster(readYaml(text, file), cluster, file);
  refuseNativeObjective(chosen, file);
  const problems: ConfigProblem[] = [];
  const config =
    detectDriver(chosen) === 'native'
      ? normalize(shaped(clusterConfigSchema, chosen, file), overrides, context, problems)
      : normalizeRestate(shaped(restateConfigSchema, chosen, file), overrides, context, problems);
  problems.push(...findPathsWithScheme(chosen), ...findPathsWithScheme(overrides), ...ruleProblems(config));
  if (problems.length > 0)
    throw configError(
      file,
      problems.map((problem) => ({ ...problem, path: describeSource(problem.path, overrides) })),
    );
  return config.driver === 'restate' ? { ...config, text } : config;
}

/**
 * The flags and variables that override a setting. If an override is invalid, the error names it instead of
 * the setting.
 */
const INSTEAD: Readonly<Record<string, readonly [keyof ConfigOverrides, name: string]>> = {
  durability: ['durability', ENVIRONMENT.durability[0]],
  'repository.url': ['repository', `--repository or ${ENVIRONMENT.repository[0]}`],
  stateDir: ['stateDir', `stateDir or ${ENVIRONMENT.stateDir[0]}`],
  chainCacheDir: ['chainCacheDir', `chainCacheDir or ${ENVIRONMENT.chainCache[0]}`],
  tokenFile: ['tokenFile', `tokenFile or ${ENVIRONMENT.tokenFile[0]}`],
  caFile: ['caFile', `caFile or ${ENVIRONMENT.caFile[0]}`],
  certFile: ['certFile', `certFile or ${ENVIRONMENT.certFile[0]}`],
  keyFile: ['keyFile', `keyFile or ${ENVIRONMENT.keyFile[0]}`],
  'timeouts.requestMs': ['requestTimeoutMs', `--request-timeout or ${ENVIRONMENT.requestTimeout[0]}`],
};

function describeSource(path: string, overrides: ConfigOverrides): string {
  const [override, name] = INSTEAD[path] ?? [];
  return override === undefined || name === undefined || overrides[override] === undefined ? path : name;
}

function shaped<T>(schema: z.ZodType<T>, document: unknown, file: string): T {
  const parsed = parseLeniently(schema, document);
  if ('value' in parsed) return parsed.value;
  throw configError(file, parsed.problems);
}

function refuseNativeObjective(document: unknown, file: string): void {
  const path = 'recoveryTimeObjective';
  if (detectDriver(document) !== 'native' || !Object.hasOwn(document ?? {}, path)) return;
  throw configError(file, [
    { path, expected: 'this key only with `driver: restate`', received: 'a native cluster' },
  ]);
}

/** The `driver` key is optional for native clusters. */
function detectDriver(document: unknown): unknown {
  if (typeof document !== 'object' || document === null || !('driver' in document)) return 'native';
  return typeof document.driver === 'string' ? document.driver.trim().toLowerCase() : document.driver;
}

function readYaml(text: string, file: string): unknown {
  try {
    return parseYaml(text);
  } catch (cause) {
    throw new DrError('E_CONFIG', {
      message:
        `${file} is not valid YAML. ` +
        `Nothing was read or changed.\n  ${cause instanceof Error ? cause.message.split('\n')[0] : cause}`,
      hint: `Correct ${file}.`,
      context: { file },
      cause,
    });
  }
}

function chooseCluster(document: unknown, wanted: string | undefined, file: string): unknown {
  if (document === null || typeof document !== 'object') return document;
  if (!('clusters' in document)) return theOnlyCluster(document, wanted, file);
  const { clusters, default: usual } = shaped(namedClustersSchema, document, file);
  const names = Object.keys(clusters);
  const name = wanted ?? usual ?? (names.length === 1 ? names[0] : undefined);
  if (name === undefined || !Object.hasOwn(clusters, name)) {
    const received = name === undefined ? 'nothing' : JSON.stringify(name);
    throw configError(file, [
      { path: '--cluster', expected: `one of ${names.join(', ')} (in ${file})`, received },
    ]);
  }
  return clusters[name];
}

function theOnlyCluster(document: object, wanted: string | undefined, file: string): unknown {
  const schema = detectDriver(document) === 'native' ? clusterConfigSchema : restateConfigSchema;
  const shaped = parseLeniently<{ cluster: { name: string } }>(schema, document);
  const name = 'value' in shaped ? shaped.value.cluster.name : undefined;
  // A wrong `--cluster` must not be ignored, or the command would run against a cluster that the user did not
  // intend.
  if (wanted === undefined || name === undefined || name === wanted) return document;
  throw configError(file, [
    { path: '--cluster', expected: `"${name}", the only one in ${file}`, received: JSON.stringify(wanted) },
  ]);
}

/**
 * Parses a configuration without overrides or path resolution, in order to validate it. Throws like
 * `parseConfig`.
 */
export function parseConfigText(text: string, file: string): AnyConfig {
  const asIs = (path: string) => path;
  const context = { file, resolveFromFile: asIs, resolveFromHere: asIs, defaultStateDir: asIs };
  return parseConfig({ text, context, overrides: {} });
}

/** For commands that support only native clusters. Throws `E_USAGE` for any other. */
export function nativeOnly(config: AnyConfig): Config {
  if (config.driver === 'native') return config;
  throw new DrError('E_USAGE', {
    message:
      `${config.file} describes a Restate cluster, but this command supports only native clusters. ` +
      'Nothing was done.',
    hint: 'See docs/restate/setup.md for the commands that support Restate.',
  });
}
