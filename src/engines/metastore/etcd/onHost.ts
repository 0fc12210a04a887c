import { posix } from 'node:path';
import type { EtcdMemberConfig } from '../../../config/config.ts';
import { parseYaml } from '../../../config/yaml.ts';
import { scriptText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { OverLimit } from '../../../core/limits.ts';
import { listOf } from '../../../core/text.ts';
import type { Invocation, Service } from '../../hosts/driver.ts';
import { obstacle } from '../hosts/inspect.ts';
import { assignDirectories } from '../hosts/installScript.ts';
import type { DataFile, MemberLayout, MemberProduct, ReadFile } from '../hosts/product.ts';
import { decodeClusterId } from './identity.ts';

/** The default of the Debian package. */
const USUAL_DATA_DIR = '/var/lib/etcd/default';
const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;
/** The size of a database without keys. Some releases allocate 16 MiB in advance. */
const MAX_UNUSED_BYTES = 32 * 1024 ** 2;
const CONTAINER_RUNTIME = /(^|\/)(docker|podman|nerdctl|ctr)$/;
const WAL_FILE = /^[\da-f]{16}-[\da-f]{16}\.wal$/;
const SNAP_FILE = /^[\da-f]{16}(-[\da-f]{16}\.snap|\.snap\.db)$/;

/** How etcd is set up on a host. */
export const ETCD_ON_HOST: MemberProduct<EtcdMemberConfig> = {
  account: 'etcd',
  stateDir: 'member',
  filePatterns: `"$data"/member/snap/* "\${logs:-$data/member/wal}"/*.wal`,
  logPattern: '"$logs"/*.wal',
  toolChecks: [
    '{ command -v etcdutl || command -v etcdctl; } >/dev/null || fail "neither etcdutl nor etcdctl is installed"',
    'restorer=$(command -v etcdutl || command -v etcdctl)',
    'said=$(ETCDCTL_API=3 "$restorer" version 2>&1) || fail "cannot run $restorer: $said"',
    'case $said in *"etcdctl version: 3."[6-9]*) fail "etcdutl is not installed, and etcd 3.6 or later needs it";; esac',
  ],
  versionProgram: 'etcd',
  findData,
  checkSettings,
  checkAssumed,
  readClusterId: decodeClusterId,
  locate: ({ name, clientUrl, dataDir, host, unit, container, pod }) => ({
    name,
    address: clientUrl,
    ...omitUndefined({ dataDir, host, unit, container, pod }),
  }),
  assumeLayout,
  findDirectories: (member) => assignDirectories(assumeLayout(member)),
  readLayout,
  chooseFiles,
};

/**
 * A member that has started, but was never written to, has a small database at revision 0. The status is read
 * from a copy, because a running member locks its database. Other data is identified by the last file of its log,
 * because members with the same database may have logged different writes.
 */
function findData({ programDir = '/usr/local/bin' }: Partial<MemberLayout>): string[] {
  const status = 'ETCDCTL_API=3 "$(command -v etcdutl || echo etcdctl)" snapshot status "$copy" 2>/dev/null';
  return [
    `PATH=$PATH:${scriptText([programDir])}`,
    'file=$data/member/snap/db',
    `if [ ! -s "$file" ]; then file=$(find "\${logs:-$data/member/wal}" -name "*.wal" -size +1 2>/dev/null | head -n 1)`,
    `elif [ "$(stat -c %s "$file")" -le ${MAX_UNUSED_BYTES} ] && copy=$(mktemp); then cp "$file" "$copy"`,
    `! ${status} | grep -q "^[0-9a-f]*, 0," || file=`,
    'rm "$copy"',
    'fi',
    `for wal in "\${logs:-$data/member/wal}"/*.wal; do [ -z "$file" ] || [ ! -f "$wal" ] || file=$wal; done`,
  ];
}

/** Ignores a value that is relative or contains a variable. */
function checkSettings({ name, peerUrl }: EtcdMemberConfig): string[] {
  return [
    'text=$(settings etcd)',
    'setting() { echo "$text" | tr -d "\\042\\047" | grep -v "^ *#" | grep -oiE "$1[=: ]+[^ ]+" | tail -n 1 | ' +
      'grep -v "[$]" | sed -n "s/^[^=: ]*[=: ]*\\//\\//p"; }',
    'yaml=$(setting config.file)',
    '[ -z "$yaml" ] || text=$(cat "$yaml")',
    `same() { [ -z "$1" ] || [ "$(readlink -m "$1")" = "$(readlink -m "\${2%% *}")" ] || ` +
      'fail "etcd uses $1; set the $3 of this member, and plan again"; }',
    'same "$(setting data.dir)" "$data" dataDir',
    `same "$(setting wal.dir)" "\${logs:-$data/member/wal}" walDir`,
    'urls=$(echo "$text" | tr -d "\\042\\047" | grep -v "^ *#" | grep -oiE "initial.advertise.peer.urls[=: ]+[^ ]+" | tail -n 1 | ' +
      'grep -v "[$]" | sed "s/^[^=: ]*[=: ]*//")',
    `[ -z "$urls" ] || echo "$urls" | tr , "\\n" | sed "s,/*\\$,," | grep -qxF ${scriptText([peerUrl])} || ` +
      `fail "this etcd has the peer URL $urls, so this is not the host of ${name}, or the peerUrl of that member is wrong"`,
    // A flag needs no value. The last setting wins.
    `! echo "$text" | tr -d "\\042\\047" | grep -v "^ *#" | grep -oiE "force.new.cluster(=[^ ]*|: *[^ ]*| |$)" | tail -n 1 | ` +
      'grep -qiE "cluster( ?|[=:] *(true|t|1))$" || ' +
      'fail "remove force-new-cluster from the settings, or etcd leaves the cluster at every start"',
  ];
}

/** etcd locks its database for as long as it runs. A stopped member with a stated `walDir` may have lost its log. */
function checkAssumed({ isLogDirUnknown }: MemberLayout, isRunning: boolean): string[] {
  return listOf(
    `wal=\${logs:-$data/member/wal}`,
    'for first in "$wal"/*.wal; do break; done',
    '[ ! -f "$first" ] || echo log $(head -c 128 "$first" | base64)',
    'written=$(stat -c %Y "$wal"/*.wal 2>/dev/null | sort -n | tail -n 1)',
    '[ -z "$written" ] || echo age $(($(date +%s) - written))',
    isRunning &&
      '! flock -ns 8 2>/dev/null 8<"$data/member/snap/db" || ' +
        'echo "fault it is running, but does not use $data; correct its \\`dataDir\\`"',
    (isRunning || isLogDirUnknown === true) &&
      '[ -f "$first" ] || echo "fault $wal holds no write-ahead log; ' +
        'set its \\`walDir\\` to the directory in which etcd expects that log"',
  );
}

function assumeLayout({ dataDir = USUAL_DATA_DIR, walDir }: EtcdMemberConfig): MemberLayout {
  return walDir === undefined ? { dataDir, isLogDirUnknown: true } : toLayout(dataDir, walDir);
}

function toLayout(dataDir: string, walDir: string | undefined): MemberLayout {
  const isSeparate = walDir !== undefined && posix.join(walDir, '.') !== posix.join(dataDir, 'member/wal');
  return isSeparate ? { dataDir, logDir: walDir } : { dataDir };
}

/**
 * The next start decides where the new data must go. If that is a script of the user's, only the running
 * process shows the settings, and if none runs, vlog-dr's configuration must state them.
 */
async function readLayout(
  member: EtcdMemberConfig,
  service: Service,
  readFile: ReadFile,
): Promise<MemberLayout> {
  // The paths in the command of a container are not those of the host.
  const isContainer = service.configured.some(({ args }) => CONTAINER_RUNTIME.test(args[0] ?? ''));
  const [next, running] = isContainer
    ? []
    : [service.configured.find(runsEtcd), service.running.find(runsEtcd)];
  const layouts: MemberLayout[] = [];
  for (const invocation of [next, running]) {
    if (invocation === undefined) continue;
    const settings = await readSettings(member, invocation, readFile);
    if (invocation === (next ?? running)) assertFits(member, settings);
    // The package has started this process before the host got its settings, so it is not the member.
    else if (layouts.length > 0 && hasDefaultAddress(member, settings)) continue;
    const layout = findLayout(member, invocation, settings);
    if (layout !== undefined) layouts.push(layout);
  }
  const [layout, current = layout] = layouts;
  if (layout === undefined) {
    if (member.dataDir !== undefined) return { ...assumeLayout(member), isAssumed: true };
    throw obstacle(member, `${service.label} does not show the data directory; set the member's \`dataDir\``);
  }
  if (layout.dataDir === current?.dataDir && layout.logDir === current.logDir) return layout;
  throw obstacle(member, `it runs with other directories than ${service.label} would use at its next start`);
}

function runsEtcd({ args, env }: Invocation): boolean {
  // A container's image may supply the program, and leave only flags or variables.
  if (args.length === 0) return Object.keys(env).some((name) => name.startsWith('ETCD_'));
  if (args[0]?.startsWith('--')) return true;
  // A word after a flag is its value, such as a directory named etcd.
  return args.some((word, at) => /^(?!-)(.*\/)?etcd$/.test(word) && !args[at - 1]?.startsWith('--'));
}

type Settings = (name: string) => string | undefined;

/** If etcd has a configuration file, it ignores all flags and variables. */
async function readSettings(
  member: EtcdMemberConfig,
  { args, env, cwd }: Invocation,
  readFile: ReadFile,
): Promise<Settings> {
  const direct: Settings = (name) =>
    readFlag(args, name) ?? (env[`ETCD_${name.toUpperCase().replaceAll('-', '_')}`] || undefined);
  const configFile = direct('config-file');
  if (configFile === undefined) return direct;
  const path = posix.resolve(cwd, configFile);
  const text = await readFile(path);
  if (text === undefined && member.dataDir !== undefined) return () => undefined;
  if (text === undefined) throw obstacle(member, `its configuration file ${path} does not exist`);
  try {
    const values = (parseYaml(text) ?? {}) as Record<string, unknown>;
    return (name) => String(values[name] ?? '') || undefined;
  } catch (error) {
    if (error instanceof OverLimit)
      throw obstacle(member, `its configuration file ${path} exceeds a limit (${error.message})`);
    // The parser's error is not shown, because it quotes the file.
    throw obstacle(member, `its configuration file ${path} is not valid YAML`);
  }
}

/** systemd prints a command without quotes, so a value reaches to the next flag. The last flag wins. */
function readFlag(args: readonly string[], name: string): string | undefined {
  const at = args.findLastIndex((word) => new RegExp(`^--?${name}(=|$)`).test(word));
  if (at < 0) return undefined;
  const rest = args.slice(at + 1);
  const end = rest.findIndex((word) => word.startsWith('-'));
  const attached = /=(.*)/s.exec(args[at] ?? '')?.[1] ?? [];
  const words = [attached, end < 0 ? rest : rest.slice(0, end)].flat();
  return words.length === 0 ? 'true' : words.join(' ') || undefined;
}

function assertFits(member: EtcdMemberConfig, settings: Settings): void {
  if (/^(true|t|1)$/i.test(settings('force-new-cluster') ?? ''))
    throw obstacle(
      member,
      'its settings include `force-new-cluster`, so it would leave the cluster at every start',
    );
  const advertised = settings('initial-advertise-peer-urls');
  if (advertised === undefined || isUnresolved(advertised)) {
    if (!hasDefaultAddress(member, settings)) return;
    throw obstacle(member, `its settings have no peer URL, so it would not listen at ${member.peerUrl}`);
  }
  if (advertised.split(',').some((url) => url.trim().replace(/\/$/, '') === member.peerUrl)) return;
  throw obstacle(
    member,
    `its settings have the peer URL ${advertised}, but the configuration says ${member.peerUrl}`,
  );
}

/** Whether etcd listens for peers only on localhost, although the member has another address. */
function hasDefaultAddress({ peerUrl }: EtcdMemberConfig, settings: Settings): boolean {
  if (/\/\/(localhost|127\.0\.0\.1):2380$/.test(peerUrl) || settings('data-dir') === undefined) return false;
  return settings('initial-advertise-peer-urls') === undefined && settings('listen-peer-urls') === undefined;
}

function findLayout(
  member: EtcdMemberConfig,
  { args, cwd, user }: Invocation,
  settings: Settings,
): MemberLayout | undefined {
  const [dataDir, walDir] = [settings('data-dir'), settings('wal-dir')];
  if (dataDir === undefined || isUnresolved(dataDir)) return undefined;
  if (walDir !== undefined && isUnresolved(walDir) && member.walDir === undefined)
    throw obstacle(
      member,
      "its write-ahead log's directory is computed when it starts; set the member's `walDir`",
    );
  const logDir =
    walDir === undefined || isUnresolved(walDir) ? walDir && member.walDir : posix.resolve(cwd, walDir);
  const program = args.find((word) => word.endsWith('/etcd') && posix.isAbsolute(word));
  const quota = Number(settings('quota-backend-bytes') ?? 0);
  return {
    ...(quota >= 0 && { quotaBytes: quota || DEFAULT_QUOTA_BYTES }),
    ...toLayout(posix.resolve(cwd, dataDir), logDir),
    ...omitUndefined({ user, programDir: program && posix.dirname(program) }),
  };
}

/** The value refers to a variable that is set only when the member starts. */
function isUnresolved(value: string): boolean {
  return value.includes('$');
}

/** A member that failed at its first start has a database, but no log. */
function chooseFiles(paths: readonly string[]): DataFile[] {
  const copy = (pattern: RegExp, dir: string) =>
    paths.flatMap((path) => {
      const name = posix.basename(path);
      return pattern.test(name) ? [{ path, copyAs: `member/${dir}/${name}` }] : [];
    });
  const [database, logs] = [copy(/^db$/, 'snap'), copy(WAL_FILE, 'wal')];
  return database.length === 0 || logs.length === 0 ? [] : [...database, ...copy(SNAP_FILE, 'snap'), ...logs];
}
