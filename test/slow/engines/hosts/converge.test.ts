import assert from 'node:assert/strict';
import { describe, expect, test } from 'vitest';
import type { Listing } from '../../../../src/engines/metastore/admin.ts';
import {
  type Changes,
  converge,
  type Host,
  type Site,
} from '../../../../src/engines/metastore/newCluster/converge.ts';
import { HOST_STATES, type HostState } from '../../../../src/engines/metastore/newCluster/schema.ts';

type Entry = 'voter' | 'learner' | 'unstarted learner' | 'unstarted voter' | 'none';
type Variant = readonly [HostState, Entry, Host['access']?];

const listing = (name: string, entry: Entry): Listing => ({
  id: name,
  name,
  peerUrls: [name],
  isLearner: entry.endsWith('learner'),
  hasStarted: !entry.startsWith('unstarted'),
});

function host(name: string, [state, entry, access = state === 'gone' ? 'none' : 'ready']: Variant): Host {
  const answers = ['own cluster', 'learner', 'voter'].includes(state);
  return { name, state, access, answers, ...(entry !== 'none' && { listing: listing(name, entry) }) };
}

function siteOf(engine: Site['engine'], variants: readonly Variant[], more: Partial<Site> = {}): Site {
  const hosts = variants.map((variant, index) => host(`m${index + 1}`, variant));
  return { engine, hosts, unconfigured: [], growTo: hosts.length, replace: [], ...more };
}

/** Every assignment of states to the hosts, with every member list under which a cluster could serve. */
function* listSites(engine: Site['engine'], size: number): Iterable<Site> {
  const outside = HOST_STATES.filter((state) => state !== 'voter' && state !== 'learner');
  const entries: Entry[] = engine === 'etcd' ? ['none', 'voter', 'unstarted learner'] : ['voter'];
  if (engine === 'etcd' && size === 3) entries.push('unstarted voter', 'learner');
  const vary = (listed: Entry[]) =>
    outside.flatMap((state) => {
      const accesses =
        size === 3 && state !== 'gone' ? (['ready', 'unchecked', 'none'] as const) : [undefined];
      return listed.flatMap((entry) => accesses.map((access): Variant => [state, entry, access]));
    });
  for (const variants of combine(vary(['none']), size)) yield siteOf(engine, variants);
  const inside: Variant[] =
    engine === 'etcd'
      ? [
          ['voter', 'voter'],
          ['learner', 'learner'],
        ]
      : [['voter', 'voter']];
  // For five hosts, the mixtures of entries are tried in one order only.
  const serving = [
    ...combine([...inside, ...vary(entries.slice(0, 1))], size),
    ...combine([...inside, ...vary(entries)], size, size === 3),
  ];
  for (const variants of serving) {
    const count = (role: string) => variants.filter(([, entry]) => entry.endsWith(role)).length;
    const running = variants.filter(([state]) => state === 'voter').length;
    if (running > 0 && 2 * running > count('voter') && count('learner') <= 1) yield siteOf(engine, variants);
  }
}

function* combine<T>(choices: readonly T[], size: number, isOrdered = true): Iterable<T[]> {
  if (size === 0) return yield [];
  for (const [index, choice] of choices.entries())
    for (const rest of combine(choices.slice(isOrdered ? 0 : index), size - 1, isOrdered))
      yield [choice, ...rest];
}

/**
 * Carries out the changes under the engine's own rules. Returns every state in which an interruption could leave
 * the site, and the final one last.
 */
function apply(site: Site, { founders, removals, additions }: Changes): Site[] {
  const states = [site];
  let { hosts } = site;
  const find = (name: string) => hosts.find((one) => one.name === name) as Host;
  const set = (name: string, state: HostState, entry: Entry) => {
    hosts = hosts.map((one) => (one.name === name ? host(name, [state, entry, one.access]) : one));
  };
  const record = () => states.push({ ...site, hosts });
  const install = (name: string) => {
    assert.notEqual(find(name).access, 'none', `${name} cannot be controlled`);
    assert.notEqual(find(name).state, 'voter', `${name} serves the MetaStore`);
  };
  const isEtcd = site.engine === 'etcd';
  const seeded = isEtcd || founders.length === 0 ? founders : [...founders, ...additions];
  const voters = isEtcd ? founders : hosts.map(({ name }) => name);
  for (const [index, name] of seeded.entries()) {
    install(name);
    set(name, 'old data', 'none');
    if (2 * (index + 1) > voters.length) {
      for (const other of voters) set(other, find(other).state, isEtcd ? 'unstarted voter' : 'voter');
      for (const started of seeded.slice(0, index + 1)) set(started, 'voter', 'voter');
    }
    record();
  }
  for (const { name } of removals) {
    assert(isEtcd && find(name).state !== 'voter', `${name} must not be removed`);
    set(name, find(name).state, 'none');
    record();
  }
  for (const name of additions.filter((one) => !seeded.includes(one))) {
    if (find(name).state !== 'learner') install(name);
    if (isEtcd && find(name).state !== 'learner') {
      assert(
        hosts.every((one) => !one.listing || one.state === 'voter'),
        'etcd refuses a further member',
      );
      set(name, find(name).state, 'unstarted learner');
      record();
      set(name, 'learner', 'learner');
      record();
    }
    set(name, 'voter', 'voter');
    record();
  }
  return states;
}

const mayReturn = ({ state, listing }: Host) =>
  listing?.hasStarted === true && !listing.isLearner && (state === 'gone' || state === 'not inspected');

/** Checks one run, and returns the states that it passes through. */
function check(site: Site): Site[] {
  const changes = converge(site);
  const usable = site.hosts.filter(({ access }) => access !== 'none');
  const isServing = site.hosts.some(({ state }) => state === 'voter');
  const needed = site.engine === 'etcd' ? 1 : Math.floor(site.hosts.length / 2) + 1;
  assert.equal(changes !== undefined, isServing || usable.length >= needed);
  if (changes === undefined) return [];
  assert.equal(changes.founders.length === 0, isServing);
  const states = apply(site, changes);
  const end = states.at(-1) as Site;
  const awaited = site.hosts.filter((one) => mayReturn(one) && !site.replace.includes(one.name));
  for (const one of awaited) assert(end.hosts.includes(one), `${one.name} was changed without --replace`);
  for (const one of end.hosts.filter((one) => one.state !== 'voter' && !awaited.includes(one))) {
    assert(changes.postponed.includes(one.name), `${one.name} is left out silently`);
    assert(
      one.access === 'none' || (site.engine === 'etcd' && awaited.length > 0),
      `${one.name} could be added`,
    );
  }
  const { founders, removals, additions } = converge(end) as Changes;
  assert.equal(founders.length + removals.length + additions.length, 0, 'a second run has work');
  return states;
}

describe.each(['etcd', 'zookeeper'] as const)('%s', (engine) => {
  test.each([3, 5])('converges from every state of %i hosts, and after every interruption', (size) => {
    const seen = new Set<string>();
    const visit = (site: Site): void => {
      const hosts = site.hosts.map(({ state, access, listing }) => [
        state,
        access,
        listing?.isLearner,
        listing?.hasStarted,
      ]);
      const key = `${hosts.join('; ')}; replace ${site.replace}`;
      if (seen.has(key)) return;
      seen.add(key);
      let states: Site[];
      try {
        states = check(site);
      } catch (cause) {
        throw new Error(key, { cause });
      }
      states.forEach(visit);
    };
    for (const site of listSites(engine, size)) {
      visit(site);
      if (site.hosts.some(mayReturn)) visit({ ...site, replace: site.hosts.map(({ name }) => name) });
    }
    expect(seen.size).toBeGreaterThan(5 ** size);
  });
});

describe('replacements at new addresses', () => {
  const VOTER: Variant = ['voter', 'voter'];
  const EMPTY: Variant = ['empty', 'none'];

  test('take the place of a learner that never started', () => {
    const unconfigured = [listing('', 'unstarted learner')];
    expect(converge(siteOf('etcd', [VOTER, EMPTY, EMPTY], { unconfigured }))).toMatchObject({
      removals: unconfigured,
      additions: ['m2', 'm3'],
    });
  });

  test.each(['voter', 'learner'] as const)(
    'take the place of a %s that has run only if it is named',
    (entry) => {
      const site = siteOf('etcd', [VOTER, VOTER, EMPTY], { unconfigured: [listing('old', entry)] });
      expect(converge(site)).toMatchObject({ removals: [], additions: [] });
      expect(converge({ ...site, replace: ['old'] })).toMatchObject({
        removals: site.unconfigured,
        additions: ['m3'],
      });
    },
  );
});

test('a cluster of one starts on the host of the chosen survivor, and postpones nothing', () => {
  const site = siteOf(
    'etcd',
    [
      ['empty', 'none'],
      ['old data', 'none'],
      ['gone', 'none'],
    ],
    { growTo: 1, source: 'm2' },
  );
  expect(converge(site)).toEqual({ founders: ['m2'], removals: [], additions: [], postponed: [] });
});
