import { posix } from 'node:path';
import type { ZooKeeperMemberConfig } from '../../../config/zookeeperMetaStore.ts';
import { scriptText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { listOf } from '../../../core/text.ts';
import type { Service } from '../../hosts/driver.ts';
import { obstacle } from '../hosts/inspect.ts';
import type {
  DataFile,
  KnownVoters,
  MemberLayout,
  MemberProduct,
  NewData,
  ReadFile,
} from '../hosts/product.ts';
import { checkVoters, type ExpectedVoters } from '../hosts/voterHosts.ts';
import { nameFallback, parseStateFiles, type StateFile, VERSION_DIR } from './dataDirectory.ts';
import { readServers } from './observers.ts';

/** The default of the Debian package. */
const USUAL_CONFIG_FILE = '/etc/zookeeper/conf/zoo.cfg';
/** The newest snapshot may be incomplete. ZooKeeper then uses an earlier one. */
const SNAPSHOTS_TO_COPY = 3;

/** Debian's package puts a sentence into that file. */
const HAS_ID = 'grep -qsx "[[:space:]]*[0-9][0-9]*[[:space:]]*" "$data/myid"';

/** How ZooKeeper is set up on a host. */
export const ZOOKEEPER_ON_HOST: MemberProduct<ZooKeeperMemberConfig> = {
  account: 'zookeeper',
  stateDir: VERSION_DIR,
  filePatterns: `"$data"/${VERSION_DIR}/snapshot.* "\${logs:-$data}"/${VERSION_DIR}/log.*`,
  logPattern: `"$logs"/${VERSION_DIR}`,
  toolChecks: [],
  // A zxid is hexadecimal, so a longer name is a later one. A new server writes only `snapshot.0`.
  findData: () => [
    `newest() { for f; do [ ! -f "$f" ] || printf "%04d%s\\n" \${#f} "$f"; done | LC_ALL=C sort | tail -n 1 | cut -c5-; }`,
    `file=$(newest "\${logs:-$data}"/${VERSION_DIR}/log.*)`,
    `[ -n "$file" ] || file=$(newest "$data"/${VERSION_DIR}/snapshot.[1-9a-f]*)`,
  ],
  checkSettings,
  checkAssumed,
  locate: ({ name, address, dataDir, host, unit, container, pod }) => ({
    name,
    address,
    host: host ?? readHost(address),
    ...omitUndefined({ dataDir, unit, container, pod }),
  }),
  assumeLayout: ({ dataDir, dataLogDir, myid }) => omitUndefined({ dataDir, logDir: dataLogDir, myid }),
  findDirectories: ({ dataDir, dataLogDir, configFile = USUAL_CONFIG_FILE }) => [
    `config=${scriptText([configFile])}`,
    'setting() { [ -r "$config" ] || fail "cannot read $config; set the configFile of this member"; ' +
      'sed -n "s/^ *$1 *= *\\([^[:space:]]*\\).*/\\1/p" "$config" | tail -n 1; }',
    dataDir === undefined ? 'data=$(setting dataDir)' : `data=${scriptText([dataDir])}`,
    dataLogDir === undefined ? 'logs=$(setting dataLogDir)' : `logs=${scriptText([dataLogDir])}`,
  ],
  readLayout,
  chooseFiles,
};

function checkSettings(
  { hasPeers, myid, name }: ZooKeeperMemberConfig,
  known?: KnownVoters<ZooKeeperMemberConfig>,
): string[] {
  const advice = 'of this member, and plan again';
  return listOf(
    'used=$(echo "$command_line " | grep -oE " /[^ ]*[.]cfg " | tail -n 1 | tr -d " ")',
    `[ ! -e "$used" ] || [ "$used" -ef "$config" ] || fail "ZooKeeper uses $used; set the configFile ${advice}"`,
    `case $data in /*) ;; *) fail "$config has no absolute dataDir; set the dataDir ${advice}"; esac`,
    hasPeers &&
      '[ ! -r "$config" ] || grep -q "^ *dynamicConfigFile" "$config" || [ "$(grep -c "^ *server[.]" "$config")" -gt 1 ] || ' +
        'fail "$config has no server.N lines for the other members"',
    myid !== undefined &&
      `! ${HAS_ID} || [ "$(tr -dc 0-9 <"$data/myid")" -eq ${myid} ] || ` +
        `fail "this is not the host of ${name}, because $data/myid does not say ${myid}"`,
    ...(known === undefined ? [] : checkVoters(expectVoters(known), myid)),
  );
}

function expectVoters({ members, others }: KnownVoters<ZooKeeperMemberConfig>): ExpectedVoters {
  return {
    addresses: [...members.map(({ address }) => readHost(address)), ...others.map(({ address }) => address)],
    aliases: members.flatMap(({ host }) => host ?? []),
    members: members.length,
    others: others.length,
  };
}

/**
 * ZooKeeper locks no file, so this reads the settings of the servers that run on the host. A server in a container
 * has other paths, and is no evidence.
 */
function checkAssumed(_: MemberLayout, isRunning: boolean): string[] {
  if (!isRunning) return [];
  return [
    'other=; own=',
    'for line in $(grep -la "zookeeper[.]server[.].*Main" /proc/[0-9]*/cmdline 2>/dev/null); do',
    '  process=$(dirname $line); [ $process/root -ef / ] || continue',
    '  config=$(tr "\\0" "\\n" <$line | tail -n 1)',
    '  used=$(cd $process/cwd && [ -f "$config" ] && cd "$(sed -n "s/^ *dataDir *= *//p" "$config" | tail -n 1 | grep . || echo /-)" && pwd -P) 2>/dev/null || continue',
    '  if [ "$used" -ef "$data" ]; then own=1; else other=1; fi',
    'done',
    '[ -z "$other" ] || [ -n "$own" ] || ' +
      'echo "fault it is running, but does not use $data; correct its \\`configFile\\` and any \\`dataDir\\`"',
  ];
}

function readHost(address: string): string {
  return address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
}

/** Parses the `key=value` lines of a `zoo.cfg`. */
export function parseZooConfig(text: string): ReadonlyMap<string, string> {
  const lines = text.matchAll(/^[ \t]*([\w.]+)[ \t]*[=:][ \t]*(.*?)[ \t\r]*$/gm);
  return new Map([...lines].map(([, key = '', value = '']) => [key, value]));
}

async function readLayout(
  member: ZooKeeperMemberConfig,
  service: Service,
  readFile: ReadFile,
): Promise<MemberLayout> {
  const isConfigFile = (word: string) => /^[^-].*\.(cfg|properties)$/.test(word);
  const started = [...service.configured, ...service.running].find(({ args }) => args.some(isConfigFile));
  const cwd = started?.cwd ?? '/';
  // `zkServer.sh` looks for a file name without a directory in a directory of its own.
  const named = started?.args.findLast((word) => isConfigFile(word) && word.includes('/'));
  const path = posix.resolve(cwd, named ?? member.configFile ?? USUAL_CONFIG_FILE);
  const text = await readFile(path);
  const user = service.running.at(-1)?.user ?? service.configured[0]?.user;
  if (text === undefined) {
    const { dataDir, dataLogDir: logDir, myid } = member;
    if (dataDir !== undefined && logDir !== undefined)
      return { dataDir, logDir, isAssumed: true, ...omitUndefined({ myid, user }) };
    throw obstacle(
      member,
      `${path} does not exist; set the member's \`configFile\`, or its \`dataDir\` and \`dataLogDir\``,
    );
  }
  const settings = parseZooConfig(text);
  const [dataDir, logDir] = ['dataDir', 'dataLogDir'].map(
    (key) => settings.get(key) && posix.resolve(cwd, settings.get(key) ?? ''),
  );
  if (!dataDir) throw obstacle(member, `${path} sets no dataDir`);
  const servers = [...settings].filter(([key]) => /^server\.\d+$/.test(key));
  if (servers.length < 2 && !settings.has('dynamicConfigFile') && member.hasPeers)
    throw obstacle(
      member,
      `${path} has no \`server.N\` lines for the other members, so the member would run alone`,
    );
  const own = servers.filter(
    ([, value]) => readHost(value.replace(/(:\d+):.*/, '$1')) === readHost(member.address),
  );
  const stored = Number((await readFile(posix.join(dataDir, 'myid')))?.trim()) || undefined;
  const expected =
    member.myid ?? (own.length === 1 ? Number(own[0]?.[0].slice('server.'.length)) : undefined);
  if (stored !== undefined && expected !== undefined && stored !== expected)
    throw obstacle(member, `its myid file says ${stored}, but it is server ${expected}`);
  const myid = stored ?? expected;
  if (myid === undefined && member.hasPeers)
    throw obstacle(member, "it has no myid file; set the member's `myid`");
  const { observers, voters } = await readServers(text, (file) => readFile(posix.resolve(cwd, file)));
  return {
    dataDir,
    ...(named === undefined && { isAssumed: true }),
    ...(observers.length > 0 && { observers }),
    ...(voters.length > 0 && { voters }),
    ...omitUndefined({ logDir: logDir === dataDir ? undefined : logDir || undefined, user, myid }),
  };
}

/** A server may keep years of files. It needs only its last snapshots, and the logs from the first of them. */
function chooseFiles(paths: readonly string[]): DataFile[] {
  const files = parseStateFiles(paths);
  const snapshots = files.filter(({ kind }) => kind === 'snapshot').slice(-SNAPSHOTS_TO_COPY);
  const [oldest] = snapshots;
  if (oldest === undefined) return [];
  const logs = files.filter(({ kind }) => kind === 'log');
  const first = logs.findLastIndex(({ zxid }) => zxid <= oldest.zxid);
  return [...snapshots.reverse(), ...logs.slice(Math.max(0, first))].map(({ path, name }) => ({
    path,
    copyAs: `${VERSION_DIR}/${name}`,
  }));
}

/**
 * The data of a seed (see `createSeed`), whose only snapshot is `snapshot`. Without one, the member starts
 * empty.
 */
export function toNewData(member: ZooKeeperMemberConfig, snapshot: StateFile | undefined): NewData {
  const { address, hasPeers, dataLogDir, configFile = USUAL_CONFIG_FILE } = member;
  const state = `$new/${VERSION_DIR}`;
  const host = readHost(address).replaceAll('.', '\\.');
  const lookUp = `$(sed -n "s/^ *server\\.\\([0-9]*\\) *= *${host}:.*/\\1/p" "$config")`;
  const unlessStored = (id: number | string, command: string) =>
    `${HAS_ID} || { id=${id}; ` +
    `[ "$id" -gt 0 ] 2>/dev/null || fail "set the myid of this member"; ${command}; }`;
  return {
    ...(snapshot && { input: snapshot.path }),
    check: ({ myid }) => listOf(hasPeers && unlessStored(myid ?? lookUp, ':')),
    prepare: ({ myid }) =>
      listOf(
        `mkdir ${state}`,
        snapshot && `cp $input ${state}/${nameFallback(snapshot)}`,
        snapshot && `mv $input ${state}/${snapshot.name}`,
        snapshot && `printf ${snapshot.zxid >> 32n} | tee ${state}/currentEpoch >${state}/acceptedEpoch`,
        hasPeers && unlessStored(myid ?? lookUp, 'echo $id >$new/myid'),
      ),
    finish: () => ['[ ! -e $new/myid ] || { aside myid; mv $new/myid .; }'],
    remarks:
      dataLogDir === undefined
        ? [
            `Its dataLogDir is read from ${configFile}. If it uses another file, change that path in the script.`,
          ]
        : [],
  };
}
