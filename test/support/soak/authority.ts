import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from '../../../src/system/files.ts';
import { directoryForTest } from '../loopback.ts';
import { output } from '../remote/processes.ts';

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-days', '2'];

/** A CA and a certificate that servers and clients share, in files that are replaced as a renewal would. */
export class Authority {
  readonly files: Readonly<Record<'caFile' | 'certFile' | 'keyFile', string>>;
  readonly #dir: string;
  #generation = 0;
  #trusted = '';

  private constructor(dir: string) {
    this.#dir = dir;
    this.files = {
      caFile: join(dir, 'ca.pem'),
      certFile: join(dir, 'cert.pem'),
      keyFile: join(dir, 'key.pem'),
    };
  }

  static async create(): Promise<Authority> {
    const authority = new Authority(await directoryForTest());
    await authority.renew(async () => {});
    return authority;
  }

  /**
   * Trusts a new CA, issues the certificate again, and then distrusts the old CA. `reload` is called after
   * each of these steps, for servers that do not watch the files.
   */
  async renew(reload: (step: 'trusted' | 'issued' | 'distrusted') => Promise<void>): Promise<void> {
    this.#generation += 1;
    const [ca, caKey, cert, key] = ['ca', 'ca-key', 'cert', 'key'].map((name) =>
      join(this.#dir, `new-${name}`),
    );
    const request = (...args: string[]) => output('openssl', ['req', '-x509', ...NEW_KEY, ...args]);
    await request('-subj', `/CN=authority ${this.#generation}`, '-keyout', caKey, '-out', ca);
    // etcd's HTTP gateway refuses a certificate with a common name if authentication is enabled.
    await request(
      ...['-subj', '/O=soak', '-CA', ca, '-CAkey', caKey, '-keyout', key, '-out', cert],
      ...['-addext', 'subjectAltName=IP:127.0.0.1', '-addext', 'basicConstraints=critical,CA:FALSE'],
    );
    const trusted = await readFile(ca, 'utf8');
    await replaceFile(this.files.caFile, `${this.#trusted}${trusted}`);
    await reload('trusted');
    await replaceFile(this.files.keyFile, await readFile(key, 'utf8'));
    await replaceFile(this.files.certFile, await readFile(cert, 'utf8'));
    await reload('issued');
    await replaceFile(this.files.caFile, trusted);
    this.#trusted = trusted;
    await reload('distrusted');
  }
}
