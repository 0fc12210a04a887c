import { readFile } from 'node:fs/promises';
import type { SeededRandom } from '../seededRandom.ts';
import { drawHabit, type Habit, isBegunByHand } from './habits.ts';
import { type Host, until } from './host.ts';
import { drawSite, type Members, type Site, setUpHost, zooConfigFile } from './members.ts';
import type { Product } from './nativeCluster.ts';

/** What has become of a host by the time the operator begins the recovery. */
export type Fate = (typeof INTACT)[number] | (typeof REPLACED)[number] | 'is damaged' | 'is gone';

const INTACT = ['runs', 'restarts', 'is stopped'] as const;
const REPLACED = ['is bare', 'starts empty', 'starts with defaults'] as const;

export interface Incident {
  readonly product: Product;
  readonly site: Site;
  readonly fates: readonly Fate[];
  /** The index of the host through which the other application connects. It is the survivor, if there is one. */
  readonly main: number;
  /** Whether the operator has a snapshot that lacks the last writes. */
  readonly hasSnapshot: boolean;
  readonly control: 'driver' | 'printed';
  readonly isGuided: boolean;
  readonly habit?: Habit;
}

export function isIntact(fate: Fate): boolean {
  return (INTACT as readonly Fate[]).includes(fate);
}

export function drawIncident(product: Product, seed: number, random: SeededRandom): Incident {
  const incident = drawWithoutHabit(product, seed, random);
  const habit = drawHabit(product, seed);
  if (habit === undefined) return incident;
  const { main, fates, isGuided } = incident;
  // A replaced ZooKeeper server could not join the others, whose settings no longer list it. Only the scripts
  // ask the operator to correct those settings first.
  const isGone = habit === 'replaced a member' && product === 'zookeeper' && incident.control === 'driver';
  const adapt = (fate: Fate, index: number): Fate => {
    if (index === main) return isIntact(fate) ? fate : 'runs';
    if (habit === 'replaced a member') return isGone && index === (main + 1) % 3 ? 'is gone' : 'is bare';
    return fate === 'is stopped' ? fate : 'is bare';
  };
  return {
    ...incident,
    habit,
    fates: fates.map(adapt),
    hasSnapshot: false,
    isGuided: isGuided && !isBegunByHand(habit),
  };
}

function drawWithoutHabit(product: Product, seed: number, random: SeededRandom): Incident {
  const pick = <T>(...choices: T[]): T => choices[random.below(choices.length)];
  const isEtcd = product === 'etcd';
  const site: Site = {
    ...drawSite(product, random),
    hasLogins: pick(false, true),
    ...(isEtcd && { etcdVersion: pick('3.4', '3.5') }),
  };
  const control = pick('driver', 'driver', 'printed');
  const fates: Fate[] = [pick<Fate>(...INTACT, pick(...REPLACED))];
  const [first] = fates;
  const isPossible = (fate: Fate): boolean => {
    // An empty ZooKeeper server forms a quorum with a running survivor, which then needs no recovery.
    if (fate === 'starts empty') return isEtcd || (first !== 'runs' && first !== 'restarts');
    if (fate === 'is gone') return control === 'driver' && (isEtcd || !fates.includes(fate));
    return fate !== 'is stopped' || isIntact(first);
  };
  const others: Fate[] = [...REPLACED, 'starts empty', 'is stopped', 'is damaged', 'is gone'];
  while (fates.length < 3) fates.push(pick(...others.filter(isPossible)));
  const main = seed % 3;
  const hasSnapshot = isEtcd && !isIntact(first) && pick(true, true, false);
  // If all members have started empty, `guide` refers an operator who has a snapshot to the command.
  const needsCommand = hasSnapshot && fates.every((fate) => fate === 'starts empty');
  return {
    product,
    site,
    fates: fates.map((_, index) => fates[(index + 3 - main) % 3]),
    main,
    hasSnapshot,
    control,
    isGuided: seed % 2 === 0 && !needsCommand,
  };
}

export async function causeIncident(members: Members, { product, fates }: Incident): Promise<void> {
  const { hosts, site } = members;
  const select = (...wanted: Fate[]) => hosts.filter((_, index) => wanted.includes(fates[index]));
  const each = (wanted: readonly Fate[], act: (host: Host) => Promise<unknown>) =>
    Promise.all(select(...wanted).map(act));
  const damage = `for f in ${site.dataDir}/${product === 'etcd' ? 'member/snap/db' : 'version-2/snapshot.*'}`;

  await each([...REPLACED, 'is gone'], (host) => host.replace());
  await each(['is stopped', 'is damaged'], (host) => kill(host, site));
  await each(['is damaged'], (host) => host.run(`${damage}; do head -c 65536 /dev/urandom >$f; done`));
  await Promise.all([
    each(['is bare'], (host) => setUpHost(members, host, 'bare')),
    each(['starts empty'], (host) => setUpHost(members, host, 'started')),
  ]);
  await each(['starts empty'], (host) =>
    until(`${host.name} to settle`, async () => {
      // A running survivor tells the replacement that it is already a member, and the replacement gives up.
      if (select('runs', 'restarts').length > 0)
        return (await host.shell(`systemctl is-failed ${site.unit}`)).code === 0;
      if (select('starts empty').length > 1) return await members.serves(host);
      const file = product === 'etcd' ? '*.wal' : 'snapshot.0';
      return await host.run(`find ${site.dataDir} ${site.logDir ?? ''} -name '${file}'`);
    }),
  );
  // An empty etcd asks only the first peer that answers whether it is already a member. If that peer were a
  // cluster of its own, the empty etcd would start, and give the survivor its majority back.
  await each(['starts with defaults'], async (host) => {
    await setUpHost(members, host, 'prepared');
    await (product === 'etcd' ? startEtcdWithDefaults : startStandalone)(members, host);
  });
  await each(['restarts'], (host) => host.crash().then(() => host.boot()));
  await each(['runs'], (host) =>
    until('the loss of the majority', async () => !(await members.serves(host))),
  );
}

export function kill(host: Host, { unit }: Site): Promise<string> {
  return host.run(
    `systemctl stop --no-block ${unit}; systemctl kill --signal=KILL ${unit} || :; systemctl stop ${unit}`,
  );
}

/** The package starts etcd, which keeps its default identity when it is restarted with the site's settings. */
async function startEtcdWithDefaults(members: Members, host: Host): Promise<void> {
  const { user, unit, dataDir, logDir } = members.site;
  // All hosts share localhost, so only the advertised peer URL can be the default.
  const url = `http://${host.address}:2379`;
  await host.run(`setpriv --reuid ${user} --regid ${user} --clear-groups etcd --data-dir ${dataDir} \\
      ${logDir === undefined ? '' : `--wal-dir ${logDir}`} --listen-peer-urls http://${host.address}:2380 \\
      --listen-client-urls ${url} --advertise-client-urls ${url} >first-start 2>&1 &
    until etcdctl --endpoints ${url} get probe; do kill -0 $!; done
    kill $!; wait
    systemctl enable --now ${unit}`);
}

/** The package starts a standalone server, which is not restarted when the host gets the site's settings. */
async function startStandalone(members: Members, host: Host): Promise<void> {
  const { site } = members;
  const settings = await readFile(host.path(zooConfigFile(site)), 'utf8');
  await host.write(zooConfigFile(site), settings.replace(/^server\..*\n/gm, ''));
  await host.run(`systemctl enable ${site.unit}; systemctl start ${site.unit}`);
  await until(`${host.name} to serve`, () => members.serves(host));
  await host.write(zooConfigFile(site), settings);
}
