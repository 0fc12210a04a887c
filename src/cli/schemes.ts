import { METASTORE_FORMS, parseMetaStore } from '../config/normalize.ts';
import { hasScheme, PATH_FORM } from '../config/paths.ts';
import { usageError } from '../core/errors.ts';
import { REPOSITORY_FORMS, repositoryScheme } from '../repository/backends/schemes.ts';

interface Kind {
  readonly form: string;
  /** Called only for a value that has a scheme. The command validates the rest of the value. */
  readonly accepts: (value: string) => boolean;
}

const PATH: Kind = { form: PATH_FORM, accepts: () => false };
const METASTORE: Kind = { form: METASTORE_FORMS, accepts: (value) => parseMetaStore(value) !== undefined };
const REPOSITORY: Kind = {
  form: REPOSITORY_FORMS,
  accepts: (value) => repositoryScheme(value) !== undefined,
};
const WEB: Kind = { form: 'an http:// or https:// URL', accepts: (value) => /^https?:\/\//i.test(value) };
const SERVER: Kind = {
  form: 'an http:// or https:// URL, or unix:/path',
  accepts: (value) => /^(https?:\/\/|unix:)/i.test(value),
};

/** The flags whose placeholder does not show which schemes they take. */
const FLAGS: Readonly<Record<string, Kind>> = {
  '--from-metastore': METASTORE,
  '--into': METASTORE,
  '--from-repository': REPOSITORY,
  '--partition-snapshots': REPOSITORY,
  '--repo': REPOSITORY,
  '--repo-key': PATH,
  '--etcd': WEB,
  '--heartbeat-url': WEB,
  '--repo-endpoint': WEB,
  '--address': SERVER,
  '--dial': SERVER,
  '--server': SERVER,
};

/**
 * Refuses a scheme that an option or argument does not take, before the command runs. `declared` is its
 * declaration, such as `--dir <DIR>`. `--metastore` and `--repository` are checked with the configuration
 * that they override.
 */
export function assertKnownScheme(declared: string, values: readonly unknown[]): void {
  const [name = ''] = declared.split(' ');
  const kind = FLAGS[name] ?? (/[<[](FILE|DIR|PATH)\b/.test(declared) ? PATH : undefined);
  if (kind === undefined) return;
  const given = values.filter((value) => typeof value === 'string');
  // The addresses of servers may come in pairs or lists.
  const parts = kind === SERVER ? given.flatMap((text) => text.split(/=|,\s*/)) : given;
  const wrong = parts.find((value) => hasScheme(value) && !kind.accepts(value));
  if (wrong === undefined) return;
  // The rest of a URL may be a secret.
  const start = JSON.stringify(`${wrong.slice(0, wrong.indexOf(':/'))}://…`);
  throw usageError(`${name} takes ${kind.form}, but this value is not one: ${start}.`);
}
