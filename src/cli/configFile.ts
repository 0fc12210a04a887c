import { existsSync, statSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { type AnyConfig, type Config, type CredentialFiles, ENVIRONMENT } from '../config/config.ts';
import type { ConfigPaths } from '../config/normalize.ts';
import { nativeOnly, parseConfig } from '../config/parse.ts';
import { hasScheme, PATH_FORM } from '../config/paths.ts';
import { describeValue } from '../config/problems.ts';
import { shellText } from '../core/commandLine.ts';
import { omitUndefined } from '../core/compare.ts';
import { DrError, refusal } from '../core/errors.ts';
import { INPUT_LIMITS, OverLimit } from '../core/limits.ts';
import { readText } from '../system/input.ts';
import { isThere } from './userFiles.ts';

export type Environment = Readonly<Record<string, string | undefined>>;
type Flags = Readonly<Record<string, unknown>>;

/** Loads the configuration of a native cluster. Throws `E_USAGE` for any other kind of cluster. */
export async function loadConfig(...from: Parameters<typeof loadAnyConfig>): Promise<Config> {
  return nativeOnly(await loadAnyConfig(...from));
}

/** Flags win over the environment, which wins over the file. */
export async function loadAnyConfig(flags: Flags, env: Environment, cwd: string): Promise<AnyConfig> {
  const file = await findFile(setting('config', flags, env), env, cwd);
  const parse = (contents: string): AnyConfig => parseFile(file, contents, flags, env, cwd);
  const reread = async (): Promise<AnyConfig> => parse(await readConfig(file));
  const text = await readConfig(file);
  const config = parse(text);
  // A pipe can be read only once.
  return statSync(file, { throwIfNoEntry: false })?.isFile()
    ? { ...config, source: { file, text, reread, parse } }
    : config;
}

function parseFile(file: string, text: string, flags: Flags, env: Environment, cwd: string): AnyConfig {
  const pick = (name: keyof typeof ENVIRONMENT) => setting(name, flags, env);
  const cluster = pick('cluster');
  return parseConfig({
    text,
    context: createContext(file, env, cwd),
    overrides: omitUndefined({
      stateDir: pick('stateDir'),
      chainCacheDir: pick('chainCache'),
      repository: pick('repository'),
      metaStore: pick('metastore'),
      durability: setting('durability', {}, env),
      requestTimeoutMs: pick('requestTimeout'),
      ...credentialsIn(flags, env),
    }),
    ...(cluster === undefined ? {} : { cluster }),
  });
}

/** Returns the credential files named on the command line or in the environment. */
export function credentialsIn(
  flags: Flags,
  env: Environment,
): Record<keyof CredentialFiles, string | undefined> {
  return {
    tokenFile: setting('tokenFile', flags, env),
    caFile: setting('caFile', flags, env),
    certFile: setting('certFile', {}, env),
    keyFile: setting('keyFile', {}, env),
  };
}

function setting(name: keyof typeof ENVIRONMENT, flags: Flags, env: Environment): string | undefined {
  const given = flags[name];
  return typeof given === 'string' ? given : env[ENVIRONMENT[name][0]] || undefined;
}

/** The configuration that the units of the Debian package use. */
const SYSTEM_FILE = '/etc/vlog-dr/vlog-dr.yaml';

async function findFile(given: string | undefined, env: Environment, cwd: string): Promise<string> {
  if (given !== undefined) return resolvePath(cwd, given, env);
  const home = directoryIn(env, 'XDG_CONFIG_HOME') || join(findHome(env), '.config');
  const candidates = [join(cwd, 'vlog-dr.yaml'), join(home, 'vlog-dr', 'config.yaml'), SYSTEM_FILE];
  for (const candidate of candidates.flatMap((path) => [path, path.replace(/yaml$/, 'yml')])) {
    if (await isThere(candidate)) return candidate;
  }
  throw new DrError('E_CONFIG', {
    message:
      `No configuration was found: neither ${candidates.join(' nor ')} exists. ` +
      'Nothing was read or changed.',
    hint: 'Pass `--config FILE`, or create a configuration with `vlog-dr init`.',
    context: { candidates },
  });
}

function directoryIn(env: Environment, variable: string): string | undefined {
  const value = env[variable];
  if (value === undefined || !hasScheme(value)) return value;
  throw refusal('E_CONFIG', {
    message: `${variable} must be ${PATH_FORM}, not ${describeValue(value)}.`,
    hint: 'Correct or unset the variable.',
  });
}

const CHECK_PATH = 'Check the path after `--config`, or in VLOG_DR_CONFIG.';

async function readConfig(file: string): Promise<string> {
  const refuse = (problem: string, cause?: unknown, hint = CHECK_PATH) =>
    refusal('E_CONFIG', { message: `The configuration ${file} ${problem}.`, hint, context: { file }, cause });
  return await readText(file, INPUT_LIMITS.yamlBytes).catch((cause: NodeJS.ErrnoException) => {
    if (cause instanceof OverLimit) throw refuse(`is longer than ${INPUT_LIMITS.yamlCharacters / 1024} KB`);
    if (cause.code === 'ENOENT' || cause.code === 'ENOTDIR') throw refuse('does not exist', cause);
    if (cause.code === 'EISDIR') throw refuse('is a directory', cause);
    const hint = `Give this user permission to read it. \`ls -l ${shellText([file])}\` shows its current permissions.`;
    throw refuse(`exists but cannot be read (${cause.code})`, cause, hint);
  });
}

function createContext(file: string, env: Environment, cwd: string): ConfigPaths {
  const state = directoryIn(env, 'XDG_STATE_HOME') || join(findHome(env), '.local', 'state');
  return {
    file,
    resolveFromFile: (path) => resolvePath(dirname(file), path, env),
    resolveFromHere: (path) => resolvePath(cwd, path, env),
    defaultStateDir: (name) => join(state, 'vlog-dr', name),
  };
}

/** A variable without braces counts only at the start of a file name, because `a$b` is a plausible name. */
const EXPANDED = /^~(?=\/|$)|\$\{([^}]*)\}|(?<=^|\/)\$([A-Za-z_]\w*)/g;

/**
 * Resolves a path, and expands a leading `~` and environment variables. Earlier releases took both
 * literally, so a path that exists under its literal name is still used as it is.
 */
function resolvePath(base: string, path: string, env: Environment): string {
  const literal = resolve(base, path);
  if (path.search(EXPANDED) < 0 || existsSync(literal)) return literal;
  const expanded = path.replace(EXPANDED, (_, inBraces?: string, bare?: string) => {
    const name = inBraces ?? bare;
    const value = name === undefined ? findHome(env) : env[name];
    if (value && !(path.startsWith('$') && hasScheme(value))) return value;
    throw refusal('E_CONFIG', {
      message: `The path ${path} uses the environment variable ${name}, which ${value ? 'holds a URL' : 'is not set'}.`,
      hint: 'Set the variable, or write the path in full.',
    });
  });
  return resolve(base, expanded);
}

/**
 * A container may run as a user that has no passwd entry. The home directory is then `/`, as in container
 * engines.
 */
function findHome(env: Environment): string {
  if (env.HOME) return env.HOME;
  try {
    return userInfo().homedir;
  } catch {
    return '/';
  }
}
