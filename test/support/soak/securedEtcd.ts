import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { replaceFile } from '../../../src/system/files.ts';
import { Etcd } from '../etcd.ts';
import { output, succeeds } from '../remote/processes.ts';
import { eventually } from '../restate.ts';
import type { Authority } from './authority.ts';

const USER = 'dr';
/** The manual requires automatic compaction. */
const FLAGS = ['--auto-compaction-retention', '30s', '--bcrypt-cost', '4'];

/** Three members of etcd that require a client certificate and a password. */
export class SecuredEtcd {
  readonly names = ['m1', 'm2', 'm3'];
  readonly #etcd: Etcd;
  readonly #files: Authority['files'];

  private constructor(etcd: Etcd, { files }: Authority) {
    this.#etcd = etcd;
    this.#files = files;
  }

  static async start(authority: Authority): Promise<SecuredEtcd> {
    const { caFile: ca, certFile: cert, keyFile: key } = authority.files;
    const etcd = await Etcd.start({ tls: { files: { ca, cert, key } }, flags: FLAGS, wait: false });
    onTestFinished(() => etcd.stop());
    const secured = new SecuredEtcd(etcd, authority);
    await eventually('etcd', () => succeeds(secured.#ask('m1', 'user', 'list')));
    for (const user of ['root', USER]) {
      await secured.#ask('m1', 'user', 'add', `${user}:root`);
      await secured.#ask('m1', 'user', 'grant-role', user, 'root');
    }
    await secured.#ask('m1', 'auth', 'enable');
    await secured.renewPassword();
    return secured;
  }

  /** The `metaStore` of a configuration. */
  get settings() {
    const passwordFile = join(this.#etcd.dir, 'password');
    return { kind: 'etcd', endpoints: this.#etcd.endpoints, username: USER, passwordFile, ...this.#files };
  }

  async renewPassword(): Promise<void> {
    const password = randomBytes(16).toString('hex');
    await this.#ask('m1', 'user', 'passwd', USER, '--interactive=false', { input: password });
    await replaceFile(this.settings.passwordFile, password);
  }

  async restart(name: string, meanwhile = async () => {}): Promise<void> {
    await this.#etcd.kill(name);
    await meanwhile();
    await this.#etcd.begin(name, { wait: false });
    await eventually(name, () => succeeds(this.#ask(name, 'get', 'x')));
  }

  async measureBytes(): Promise<number> {
    const [{ Status }] = JSON.parse(await this.#ask('m1', 'endpoint', 'status', '--write-out=json'));
    return Status.dbSize;
  }

  #ask(name: string, ...args: (string | { readonly input: string })[]): Promise<string> {
    const { caFile, certFile, keyFile } = this.#files;
    const flags = ['--cacert', caFile, '--cert', certFile, '--key', keyFile, '--user', 'root:root'];
    const words = args.filter((one) => typeof one === 'string');
    const input = args.find((one) => typeof one !== 'string')?.input;
    const env = { PATH: process.env.PATH, ETCDCTL_API: '3' };
    return output('etcdctl', ['--endpoints', this.#etcd.endpointOf(name), ...flags, ...words], env, input);
  }
}
