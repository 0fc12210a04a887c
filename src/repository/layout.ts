import { withMethods } from '../system/ports.ts';
import type { Repository } from './repository.ts';
import { SYNC_CONFLICT } from './restorePoint.ts';
import { SIGNATURE_LENGTH } from './signed/key.ts';

/**
 * The names that vlog-dr writes into a backup repository, as `docs/internals/formats.md` specifies them. File
 * servers, desktops and sync tools add names of their own, often derived from ours. No listing shows those, so the
 * parsers of keys and the checks of signatures never see them.
 */

const CLUSTER = '[0-9a-fA-F-]{36}';
const FINGERPRINT = '\\d{1,20}';
const LOG = '[A-Za-z0-9][\\w.-]*';
const ULID = '[0-9A-Z]{26}';
const DIGEST = '[0-9a-f]{64}';
/** One or more numbers, joined by dashes. */
const NUMBERS = '\\d[\\d-]*';
const VERSION = `${LOG}/\\d+-${ULID}/\\d+`;

const PERIOD = `${ULID}(?:\\.open|\\.single|\\.stopped|-${NUMBERS}\\.index)`;
const CHECK_OR_RETENTION = '(?:checks/[a-z-]+|retention)/\\d+\\.json';

const NATIVE_DATA = anyOf(
  `objects/${ULID}/(?:${NUMBERS}-${DIGEST}\\.entries|0-[ab]\\.inherited|some\\.set-aside)`,
  `segments/\\d+-${ULID}-${NUMBERS}-${DIGEST}\\.json`,
  `parts/${ULID}-${DIGEST}\\.json`,
);

const NATIVE_CLUSTER = anyOf(
  `data/${LOG}/${NATIVE_DATA}(?:\\.set-aside)?`,
  `(?:incomplete/)?batches/${ULID}/${NUMBERS}\\.batch`,
  `incomplete/moments/${PERIOD}`,
  `logs/${VERSION}\\.json`,
  `chain-parts/${VERSION}-${DIGEST}-[ab]\\.json`,
  `divergent/${VERSION}-${DIGEST}\\.json`,
  `(?:(?:generations|catalogue)/\\d+|config/${DIGEST}|origin|new-start)\\.json`,
  CHECK_OR_RETENTION,
);

const RESTORE_POINT = anyOf(
  `\\d+-${ULID}(?:-(?!.*${SYNC_CONFLICT.source})[A-Za-z][\\w.-]*)?\\.json`,
  '\\d+-[a-z]+\\.restore',
);

const RESTATE_REGISTERS = anyOf(
  'sets/\\d+-[0-9a-f]{32}-(?:store|caches)\\.json',
  `(?:config|settings)/\\d+-${DIGEST}\\.json`,
);

const RESTATE_BASES = anyOf(
  `chunks/sha256-${DIGEST}\\.chunk`,
  `(?:bases/\\d+-${ULID}|unread/${ULID}|origin|promotion(?:-\\d+)?|withdrawn)\\.json`,
  CHECK_OR_RETENTION,
);

const RESTATE_RECORDS = anyOf(
  `\\d+/logs/\\d+/${NUMBERS}\\.records`,
  '\\d+/batches/\\d+/[0-9A-Za-z]+-\\d+\\.records',
  '(?:histories|\\d+/checkpoints|\\d+/floors)/\\d+\\.json',
);

/** The pattern of the rest of a key, by its first component. Other data may share the repository's prefix. */
const LAYOUT: Readonly<Record<string, string>> = {
  'repository.json': '',
  'clusters/': `${CLUSTER}/${NATIVE_CLUSTER}`,
  'kept/': `${DIGEST}\\.json`,
  'moments/': `${CLUSTER}/${PERIOD}`,
  'restore-points/': `${anyOf(CLUSTER, FINGERPRINT)}/${RESTORE_POINT}`,
  'restate/': `${FINGERPRINT}/${RESTATE_REGISTERS}`,
  'restate-bases/': `${FINGERPRINT}/${RESTATE_BASES}`,
  'restate-records/': `${FINGERPRINT}/${RESTATE_RECORDS}`,
};

/** Every key begins with one of these, except for the keys of probes. */
export const OWN_PREFIXES: readonly string[] = Object.keys(LAYOUT);

const KEY = anyOf(...Object.entries(LAYOUT).map(([first, rest]) => first.replace('.', '\\.') + rest));
const OWN_NAME = new RegExp(`^(?:${KEY}(?:\\.[\\w-]{${SIGNATURE_LENGTH}})?|probe/.+)$`);

function anyOf(...patterns: string[]): string {
  return `(?:${patterns.join('|')})`;
}

/** Whether vlog-dr could have stored an object under this name, with or without a signature. */
export function isOwnName(name: string): boolean {
  return OWN_NAME.test(name);
}

/** Hides foreign names. A write under such a name is a bug, because no listing would find the object. */
export function withoutForeignNames(store: Repository): Repository {
  const requireOwn = (name: string): string => {
    if (isOwnName(name)) return name;
    throw new Error(`not in the layout of a repository: ${name}`);
  };
  return withMethods(store, {
    putIfAbsent: async (name, bytes, digest) => await store.putIfAbsent(requireOwn(name), bytes, digest),
    put: async (name, bytes) => await store.put(requireOwn(name), bytes),
    async *list(prefix, range) {
      for await (const name of store.list(prefix, range)) if (isOwnName(name)) yield name;
    },
  });
}
