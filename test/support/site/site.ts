import { randomUUID } from 'node:crypto';
import { copyFile, mkdir, readFile, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { listCopies } from '../hosts/disaster.ts';
import { type Host, until } from '../hosts/host.ts';
import { Lab } from '../hosts/lab.ts';
import { etcdMembers, type Members, zooKeeperMembers } from '../hosts/members.ts';
import type { Product } from '../hosts/nativeCluster.ts';
import { readShellBlocks } from '../manual.ts';
import { output, REMOTE_BIN } from '../remote/processes.ts';
import { type S3, startS3 } from '../s3/s3.ts';
import { TmuxTerminal } from '../tmux.ts';
import { Application } from './application.ts';
import { Bucket } from './bucket.ts';
import { buildPackage, packageCheckout, prepareDebian } from './debian.ts';
import { type Desk, Operator } from './operator.ts';

export const CONFIG = '/etc/vlog-dr/vlog-dr.yaml';
export const MEMBERS = ['m1', 'm2', 'm3'];

/** The settings of Debian's own packages. */
const DEBIAN = {
  etcd: { settings: 'environment file', dataDir: '/var/lib/etcd/default' },
  zookeeper: { settings: 'init script', dataDir: '/var/lib/zookeeper' },
} as const;

/** Hosts with systemd, a bucket, and an admin machine that reaches the hosts over ssh. */
export class Site implements Desk {
  lab: Lab;
  s3: S3;
  bucket: Bucket;
  hosts: Host[] = [];
  members: Members;
  application: Application;
  operator = new Operator(this);
  /** The names in the manual's examples, and the ones that a reader at this site would write instead. */
  readonly names = new Map<string, string>();
  /** The checkout of an earlier release, whose package and manual the site uses until it is upgraded. */
  release: string | undefined;
  #savedBucket: Bucket;

  /** Provides the things that the manual expects its reader to have. */
  async provide(servers: readonly string[], product?: Product): Promise<void> {
    const [deb, s3] = await Promise.all([
      this.release ? packageCheckout(this.release) : buildPackage(),
      startS3(),
    ]);
    this.s3 = s3;
    this.lab = await Lab.create();
    this.bucket = new Bucket(s3.newClient(), await s3.newBucket());
    this.names.set('s3://backups/', `s3://${this.bucket.name}/`).set('https://s3.example', s3.endpoint);
    this.hosts = await this.lab.add('admin', ...servers, ...(product ? MEMBERS : []));
    this.application = new Application(this.admin);
    if (product !== undefined) {
      const plain = {
        logDir: undefined,
        hasDisks: false,
        hasTls: false,
        replacement: 'bare',
        survivor: 'runs',
      } as const;
      this.members = (product === 'etcd' ? etcdMembers : zooKeeperMembers)(
        MEMBERS.map((name) => this.host(name)),
        { ...DEBIAN[product], ...plain, user: product, unit: product },
        await this.lab.makeCertificate(),
      );
    }
    await this.#equipAdmin(deb);
    await Promise.all(this.hosts.map((host) => this.#bootNew(host)));
    if (product !== undefined) await this.startMembers(...MEMBERS);
  }

  get admin(): Host {
    return this.host('admin');
  }

  get credentials(): string[] {
    const { accessKeyId, secretAccessKey, region } = this.s3;
    const keys = [`AWS_ACCESS_KEY_ID=${accessKeyId}`, `AWS_SECRET_ACCESS_KEY=${secretAccessKey}`];
    return [...keys, `AWS_REGION=${region}`, 'AWS_EC2_METADATA_DISABLED=true'];
  }

  host(name: string): Host {
    const found = this.hosts.find((host) => host.name === name);
    if (found === undefined) throw new Error(`The site has no host ${name}.`);
    return found;
  }

  /** Runs a script or a function on several hosts at once. */
  async on(names: readonly string[], work: string | ((host: Host) => Promise<unknown>)): Promise<void> {
    const hosts = names.map((name) => this.host(name));
    await Promise.all(hosts.map((host) => (typeof work === 'string' ? host.run(work) : work(host))));
  }

  /** Runs a command that belongs to the history of an incident. The operator does not see it. */
  earlier(line: string): Promise<string> {
    return this.admin.run(`. ./.profile; ${line}`);
  }

  /** Returns the `sh` blocks of a page of the manual, with this site's names. */
  async readManual(page: string): Promise<string[]> {
    const adapt = (block: string) =>
      [...this.names].reduce((text, [from, to]) => text.replaceAll(from, to), block);
    return (await readShellBlocks(page, this.release)).map(adapt);
  }

  /** Installs the current package on the admin machine, and turns to the current manual. */
  async upgradeTool(): Promise<void> {
    const deb = await buildPackage();
    await this.admin.run('rm /root/vlog-dr_*.deb');
    await copyFile(deb, this.admin.path(`/root/${basename(deb)}`));
    await this.operator.type('dpkg -i ~/vlog-dr_*.deb', {}, [0]);
    this.release = undefined;
  }

  /** Leaves the admin machine with only the package, the keys and the credentials. */
  async loseAdminFiles(): Promise<void> {
    await this.admin.run(`rm -r ${CONFIG} /root/.local/state; find /var/lib/vlog-dr/ -mindepth 1 -delete`);
  }

  /** Destroys hosts, and boots new ones in their place. A member has its settings, but is not started. */
  async replaceHosts(...names: string[]): Promise<void> {
    await this.on(names, (host) => host.replace());
    await this.on(names, (host) => this.#bootNew(host));
  }

  async startMembers(...names: string[]): Promise<void> {
    const { unit } = this.members.site;
    await this.on(names, (host) => this.members.prepare(host));
    await this.on(names, `systemctl enable ${unit}; systemctl start --no-block ${unit}`);
    await this.untilServing(...names);
  }

  async untilServing(...names: string[]): Promise<void> {
    await this.on(names, (host) => until(`${host.name} to serve`, () => this.members.serves(host)));
  }

  async startFollower(): Promise<void> {
    await this.admin.run('systemctl start vlog-dr-backup');
    await this.untilFollowerIsHealthy();
  }

  async untilFollowerIsHealthy(): Promise<void> {
    await until('a healthy follower', async () => (await fetch('http://127.0.0.1:9464/health')).ok);
    await this.admin.run('systemctl is-active vlog-dr-backup');
  }

  async open(line: string): Promise<TmuxTerminal> {
    const script = `/root/typed-${randomUUID()}`;
    await this.admin.write(script, `. ~/.profile; cd; set -eo pipefail\n${line}\n`);
    const login = `${REMOTE_BIN}/ssh -qt -F ${this.lab.sshConfig} ${this.admin.address} sudo -H bash ${script}`;
    return await TmuxTerminal.start(login, {}, { columns: 120, rows: 50 });
  }

  async paste(name: string, block: string): Promise<void> {
    // ZooKeeper's members are named after their ids.
    const host = this.host(name.replace(/^zk/, 'm'));
    for (const path of listCopies(block)) await output('cp', [this.admin.path(path), host.path('/root')]);
    const { code, output: printed } = await host.shell(block, 'bash');
    if (code !== 0) throw new Error(`The commands for ${name} failed: ${printed}`);
  }

  /** Stops the site, and copies its disks and its bucket. This is cheaper than a new installation. */
  async save(): Promise<void> {
    await this.stop();
    await Promise.all(this.hosts.map((host) => copyDisks(dirname(host.ownUsr), this.#savedDisks(host))));
    this.#savedBucket = new Bucket(this.s3.newClient(), await this.s3.newBucket());
    await this.#savedBucket.copyFrom(this.bucket);
  }

  /** Puts back the saved copies. The hosts stay stopped. */
  async rewind(): Promise<void> {
    await this.stop();
    await Promise.all(this.hosts.map((host) => copyDisks(this.#savedDisks(host), dirname(host.ownUsr))));
    await this.bucket.copyFrom(this.#savedBucket);
  }

  async stop(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.crash()));
  }

  #savedDisks({ name }: Host): string {
    return join(this.lab.dir, 'saved', name);
  }

  async #bootNew(host: Host): Promise<void> {
    await prepareDebian(host, this.hosts);
    if (MEMBERS.includes(host.name)) await this.members.install(host);
    await host.boot();
  }

  async #equipAdmin(deb: string): Promise<void> {
    const { admin, lab } = this;
    await copyFile(deb, admin.path(`/root/${basename(deb)}`));
    const profile = ['LANG=C.UTF-8', 'PATH=/usr/local/bin:/usr/sbin:/usr/bin', ...this.credentials];
    await admin.write('/root/.profile', `export ${profile.join(' ')}\n`);
    await admin.write('/root/.ssh/config', 'User ops\n');
    await admin.write('/root/.ssh/id_ed25519', await readFile(join(lab.dir, 'user_key')), 0o600);
    const known = this.hosts.flatMap(({ name, address }) => [name, address]);
    await admin.write('/root/.ssh/known_hosts', `${known} ${await readFile(join(lab.dir, 'host_key.pub'))}`);
  }
}

/** dpkg replaces files instead of changing them, so /usr can be shared through hard links. */
async function copyDisks(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  await mkdir(to, { recursive: true });
  await output('cp', ['-a', join(from, 'root'), to]);
  await output('cp', ['-al', join(from, 'usr'), to]);
}
