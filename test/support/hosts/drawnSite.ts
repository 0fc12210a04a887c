import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFailed, onTestFinished } from 'vitest';
import { parse, stringify } from 'yaml';
import { BIN } from '../../../src/system/machine.ts';
import { CliSandbox } from '../cli.ts';
import { Operator, oneLine } from '../site/operator.ts';
import { TmuxTerminal } from '../tmux.ts';
import { copyByHand, pasteBlock, run, runAndPaste } from './disaster.ts';
import {
  beginRecovery,
  changeMembers,
  isBegunByHand,
  restartAsConfigured,
  restoreServerLines,
  setForceNewCluster,
} from './habits.ts';
import { type Host, until } from './host.ts';
import { causeIncident, type Incident, isIntact, kill } from './incident.ts';
import { Lab } from './lab.ts';
import {
  type Certificate,
  etcdctl,
  etcdMembers,
  type Members,
  NEWER_ETCD,
  setUpHost,
  zooKeeperMembers,
} from './members.ts';
import { startOtherApplication } from './otherApplication.ts';

/** Members that have all started empty are filled in place, so nothing can be done for other applications. */
const NAMES_REFILL = /other applications start without their data, and their clients must restart/;

/**
 * Rehearses the recovery of a site, causes the incident, and recovers as an operator who obeys the screen. The
 * result is judged after every member's host has restarted.
 */
export async function checkIncident(incident: Incident): Promise<void> {
  const site = await DrawnSite.start(incident);
  const main = site.members.hosts[incident.main];
  const application = await startOtherApplication(site.members, main);
  onTestFinished(() => application.stop());
  await site.must('drill', 'shadow', '--rehearse-metastore');
  if (incident.hasSnapshot) await etcdctl(site.members.access(main), 'snapshot', 'save', site.snapshot);
  const { habit } = incident;
  const unlisted = habit === undefined || isBegunByHand(habit) ? undefined : await site.addUnlisted();
  await application.advance();
  if (habit === 'restored a snapshot')
    await etcdctl(site.members.access(main), 'snapshot', 'save', site.snapshot);

  await unlisted?.crash();
  await causeIncident(site.members, incident);
  if (isBegunByHand(habit)) {
    await kill(main, incident.site);
    await beginRecovery(site.members, main, habit, site.snapshot);
  }
  await site.configure(incident.control);
  if (incident.control === 'driver' && isIntact(incident.fates[incident.main]))
    await site.checkUninspected(main);
  const shown = oneLine(await (incident.isGuided ? site.guide() : site.force()));
  // Without access to the hosts, only the pasted command can see ZooKeeper's settings.
  if (unlisted !== undefined && !site.hasRefusedVoter)
    expect(shown).toContain(`--set-aside ${site.unlistedName}`);
  await site.doTasks(shown);
  await site.must('reconfigure', '1', '--apply', '--yes');
  if (incident.fates.includes('is gone')) await site.growLater();

  const { members } = site;
  await Promise.all(members.hosts.map((host) => host.crash().then(() => host.boot())));
  await site.untilServing();
  await members.put(main, '/one-cluster', 'yes');
  for (const host of members.hosts) expect(await members.get(host, '/one-cluster'), host.name).toBe('yes');
  expect(JSON.parse(await site.must('force-new-cluster', '--json'))).toMatchObject({
    decision: 'nothing to do',
    hostStates: members.hosts.map(({ name }) => ({ name, state: 'voter' })),
  });
  await site.must('verify', '--acked', site.sandbox.file('acked.jsonl'));
  if (incident.product === 'etcd' && incident.site.hasLogins)
    await expect(etcdctl({ ...members.access(main), login: undefined }, 'get', '/')).rejects.toThrow(
      /user name|permission denied/,
    );

  // A plan may name a loss only if the operator had no data to offer.
  const hadData = incident.hasSnapshot || incident.fates.some(isIntact);
  if (hadData || !NAMES_REFILL.test(shown)) await application.check(members.hosts, hadData ? '' : shown);
}

/** A MetaStore on three hosts. Its LogServers are those of a sandbox, which costs much less than three more hosts. */
class DrawnSite {
  readonly lab: Lab;
  readonly sandbox: CliSandbox;
  readonly configFile: string;
  readonly snapshot: string;
  members: Members;
  hasRefusedVoter = false;
  readonly #incident: Incident;
  readonly #certificate: Certificate;
  readonly #doneChores = new Set<string>();

  private constructor(
    incident: Incident,
    lab: Lab,
    sandbox: CliSandbox,
    hosts: Host[],
    certificate: Certificate,
  ) {
    this.lab = lab;
    this.sandbox = sandbox;
    this.configFile = sandbox.file('site.yaml');
    this.snapshot = join(lab.dir, 'nightly.db');
    this.#incident = incident;
    this.#certificate = certificate;
    this.members = (incident.product === 'etcd' ? etcdMembers : zooKeeperMembers)(
      hosts,
      incident.site,
      certificate,
    );
  }

  static async start(incident: Incident): Promise<DrawnSite> {
    onTestFailed(() => console.log(incident));
    const lab = await Lab.create();
    onTestFinished(() => lab.destroy());
    if (incident.site.etcdVersion === '3.5') lab.env.PATH += `:${NEWER_ETCD}`;
    const sandbox = await CliSandbox.up('--servers', '3');
    onTestFinished(() => sandbox.down());
    const site = new DrawnSite(
      incident,
      lab,
      sandbox,
      await lab.add('m1', 'm2', 'm3'),
      await lab.makeCertificate(),
    );
    const { members } = site;
    await Promise.all([
      ...members.hosts.map((host) => setUpHost(members, host, 'started')),
      sandbox.must(0, 'sandbox', 'load', '--entries', '20', '--reconfigure-every', '10'),
    ]);
    await site.untilServing();
    await members.createLogins();
    await site.configure('driver');
    await site.must('rebuild-metastore', '--from-loglets', '--apply', '--yes');
    return site;
  }

  async configure(control: Incident['control']): Promise<void> {
    const ssh = { automatic: true, sudo: true, ssh: { configFile: this.lab.sshConfig } };
    const processControl = {
      kind: 'systemd',
      unit: this.members.site.unit,
      ...(control === 'driver' && ssh),
    };
    const metaStore = { ...this.members.config(control === 'printed'), processControl };
    await writeFile(
      this.configFile,
      stringify({ ...parse(await this.sandbox.text('vlog-dr.yaml')), metaStore }),
    );
  }

  get unlistedName(): string {
    return this.#incident.product === 'etcd' ? 'member.extra' : 'server.4';
  }

  /** Adds a member that the configuration never lists, possibly in place of another. */
  async addUnlisted(): Promise<Host> {
    const { product, site, habit, main } = this.#incident;
    const [added] = await this.lab.add('extra');
    const staying = this.members.hosts.filter(
      (_, index) => habit === 'added a member' || index !== (main + 1) % 3,
    );
    const after = (product === 'etcd' ? etcdMembers : zooKeeperMembers)(
      [...staying, added],
      site,
      this.#certificate,
    );
    await changeMembers(product, this.members, after);
    return added;
  }

  /** Changes the settings that the result has asked for, and no others. */
  async doTasks(shown: string): Promise<void> {
    const { members } = this;
    const { main, fates } = this.#incident;
    const tasks = shown.split('Still to do:').slice(1).join();
    if (/(Correct|settings of) m\d.*`force-new-cluster`/.test(tasks))
      await setForceNewCluster(members, members.hosts[main], false);
    if (tasks.includes('correct the `server.N` lines'))
      await restartAsConfigured(
        members,
        members.hosts.filter((_, index) => fates[index] !== 'is gone'),
      );
  }

  async untilServing(): Promise<void> {
    for (const host of this.members.hosts)
      await until(`${host.name} to serve`, () => this.members.serves(host));
  }

  async must(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(this, args);
    expect(code, `${args.join(' ')}\n${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  /** While the survivor's host cannot be inspected, no plan may give up its data without a consent for it. */
  async checkUninspected(survivor: Host): Promise<void> {
    const sudoers = await readFile(survivor.path('/etc/sudoers'), 'utf8');
    await writeFile(survivor.path('/etc/sudoers'), `${sudoers}ops ALL=(ALL) !ALL\n`);
    const { stdout } = await run(this, ['force-new-cluster', '--old-metastore-destroyed', '--json']);
    const { decision = 'refuse', needs = [] } = JSON.parse(stdout);
    if (decision !== 'refuse') expect(needs, stdout).toContain(`--set-aside ${survivor.name}`);
    await writeFile(survivor.path('/etc/sudoers'), sudoers);
  }

  /** Recovers with the command, and returns what it has shown. */
  async force(): Promise<string> {
    const { hasSnapshot, fates, habit, control } = this.#incident;
    const command = ['force-new-cluster', '--json', ...(hasSnapshot ? ['--snapshot', this.snapshot] : [])];
    const plan = async (consents: string[] = []) => {
      const { code, stdout } = await run(this, [...command, ...consents]);
      const planned = JSON.parse(stdout);
      const refusal = planned.refusal ?? planned.error;
      if (
        refusal &&
        consents.length === 0 &&
        (await this.#endStandalone(`${refusal.message} ${refusal.hint}`))
      )
        return await plan();
      expect([0, 3], stdout).toContain(code);
      return planned;
    };
    let planned = await plan();
    if (planned.inputs?.some(({ flag }) => flag === '--data-dir') && fates.some(isIntact)) {
      command.push(...(await this.#copySurvivor()));
      planned = await plan();
    }
    const needs: string[] = planned.needs;
    for (const flag of needs)
      expect(flag.slice(2), planned.problems.join(' ')).toMatch(this.#justifiedConsents());
    const consents = needs.flatMap((flag) => flag.split(' '));
    if (consents.length > 0) planned = await plan(consents);
    // Nothing changes from here on, so the apply must not be refused.
    expect(planned.decision, JSON.stringify(planned.refusal ?? planned.problems)).toBe('apply');
    const args = [...command, ...consents, '--apply', '--yes'];
    const { code, stdout, stderr } = await runAndPaste(this, this.members.hosts, args, (host, block) =>
      this.#paste(host, block),
    );
    onTestFailed(() => console.log(stderr));
    const hasKnownFault = habit === 'forced a new cluster' && control === 'driver';
    expect(code, stdout).toBe(fates.includes('is gone') || hasKnownFault ? 3 : 0);
    const { tasks = [] } = JSON.parse(stdout);
    return [stderr, ...tasks.map((task: string) => `Still to do: ${task}`)].join('\n');
  }

  /** Does what a refusal says about a standalone ZooKeeper server. Returns whether that was anything new. */
  async #endStandalone(refusal: string): Promise<boolean> {
    const { habit, main, site } = this.#incident;
    const host = this.members.hosts[main];
    const chores = [
      [/no `?server\.N`? lines/, () => restoreServerLines(this.members, host)],
      [new RegExp(`stop ${host.name}`), () => kill(host, site)],
    ] as const;
    const due = chores.filter(([request]) => request.test(refusal) && !this.#doneChores.has(request.source));
    if (habit !== 'started a standalone server' || due.length === 0) return false;
    for (const [request, work] of due) {
      this.#doneChores.add(request.source);
      await work();
    }
    return true;
  }

  /** Recovers with `guide` in a terminal, and returns its screens. */
  async guide(): Promise<string> {
    const { hasSnapshot, fates } = this.#incident;
    const hasSurvivor = fates.some(isIntact);
    const operator = new Operator({
      open: (line) =>
        TmuxTerminal.start(
          `${line.replace('vlog-dr', `${process.execPath} ${BIN}`)} --config ${this.configFile}`,
          this.lab.env,
          { columns: 200, rows: 100 },
        ),
      paste: (name, block) =>
        this.#paste(this.members.hosts.find((host) => host.name === name) as Host, block),
    });
    onTestFailed(() => console.log(operator.transcript));
    return await operator.guide({
      consents: this.#justifiedConsents(),
      chores: hasSurvivor
        ? [[/copy of a surviving member's data directory/, () => this.#copySurvivor()]]
        : [],
      answers: [
        [/^Can a majority of the members be started/, /^No/],
        [/copy of a surviving member's data directory/, hasSurvivor ? join(this.lab.dir, 'copy') : ''],
        [/snapshot of the old MetaStore/, hasSnapshot ? this.snapshot : ''],
      ],
    });
  }

  /** The replacements of the hosts that are gone arrive. Those of etcd have new names and addresses. */
  async growLater(): Promise<void> {
    const { product, fates, site } = this.#incident;
    const gone = [...fates.keys()].filter((index) => fates[index] === 'is gone');
    if (product === 'etcd') {
      const hosts = [...this.members.hosts];
      for (const index of gone) [hosts[index]] = await this.lab.add(`m${index + 4}`);
      this.members = etcdMembers(hosts, site, this.#certificate);
      await this.configure('driver');
    }
    await Promise.all(gone.map((index) => setUpHost(this.members, this.members.hosts[index], 'bare')));
    await this.must('force-new-cluster', '--apply', '--yes');
  }

  #justifiedConsents(): RegExp {
    const { product, control, fates, habit } = this.#incident;
    // From outside, an empty ZooKeeper server without a quorum looks like a survivor.
    const isOpaque = product === 'zookeeper' && control === 'printed';
    const unread = this.members.hosts.filter(
      (_, index) => fates[index] === 'is damaged' || (isOpaque && fates[index] === 'starts empty'),
    );
    const names = [
      ...unread.map(({ name }) => name),
      ...(habit && !isBegunByHand(habit) ? [this.unlistedName] : []),
    ];
    // The guide asks once for all members.
    return new RegExp(`^(old-metastore-destroyed|set-aside( (${names.join('|')}))+)$`);
  }

  async #copySurvivor(): Promise<string[]> {
    const survivor = this.members.hosts[this.#incident.main];
    const { product, fates, main, habit } = this.#incident;
    // The copy of a running server may be older than its data, or that of another server.
    if (product === 'zookeeper' && fates[main] === 'runs' && habit === undefined) {
      const { stdout } = await run(this, [
        'force-new-cluster',
        '--json',
        ...(await copyByHand(this, survivor)),
      ]);
      expect(JSON.parse(stdout).needs, stdout).toContain(`--set-aside ${survivor.name}`);
    }
    await kill(survivor, this.members.site);
    return await copyByHand(this, survivor);
  }

  /** The commands may ask for consent only where there is data that the operator has not passed. */
  async #paste(host: Host, block: string): Promise<void> {
    const { fates, main, habit } = this.#incident;
    const index = this.members.hosts.indexOf(host);
    const hasUnseenData = index !== main && ['is stopped', 'is damaged'].includes(fates[index]);
    await pasteBlock(host, block).catch(async (error: Error) => {
      // The message quotes the commands before their output.
      const refusal = error.message.split(block).at(-1);
      if (await this.#endStandalone(refusal)) return await this.#paste(host, block);
      if (/correct the server.N lines/.test(refusal) && habit !== undefined) {
        this.hasRefusedVoter = true;
        await restoreServerLines(this.members, host);
        return await pasteBlock(host, block, hasUnseenData ? `--set-aside ${host.name}` : '');
      }
      const [consent] = /(?<=again with )--set-aside \w+/.exec(refusal) ?? [];
      if (consent === undefined || !hasUnseenData) throw error;
      return pasteBlock(host, block, consent);
    });
  }
}
