import { existsSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { type Host, until } from '../hosts/host.ts';

export interface Acknowledged {
  /** Restate gives none. */
  readonly position?: number;
  readonly text: string;
  readonly at: number;
}

export const PACKAGED_NODE = '/usr/lib/vlog-dr/lib/node';
export const PACKAGED_LIBRARY = '/usr/lib/vlog-dr/lib/vlog-dr';
/** Also its home directory, so that no recovery can use the chains that the application has cached. */
const DIR = '/srv/application';

/** Installs a service of the site's own, and starts it. */
export async function startService(host: Host, name: string, settings: readonly string[]): Promise<void> {
  const unit = ['[Service]', ...settings, '[Install]', 'WantedBy=multi-user.target', ''];
  await host.write(`/etc/systemd/system/${name}.service`, unit.join('\n'));
  await host.run(`systemctl enable --now ${name}`);
}

/** Controls application.mjs. Nothing restarts it, so it must outlive each disaster by itself. */
export class Application {
  readonly #host: Host;
  #target = '';

  constructor(host: Host) {
    this.#host = host;
  }

  async start(target: string): Promise<void> {
    this.#target = target;
    await this.#host.write(`${DIR}/main.mjs`, readFileSync(new URL('application.mjs', import.meta.url)));
    await this.#host.run(
      `cd ${DIR}; touch acknowledged; mkdir node_modules; ln -s ${PACKAGED_LIBRARY} node_modules`,
    );
    await startService(this.#host, 'application', [
      `WorkingDirectory=${DIR}`,
      `Environment=HOME=${DIR}`,
      `ExecStart=${PACKAGED_NODE} main.mjs write ${target}`,
    ]);
    await this.progress();
  }

  /** Adds a service that is started again and again, and that tries to create the log each time. */
  async startRestarting(): Promise<void> {
    await startService(this.#host, 'restarting', [
      `WorkingDirectory=${DIR}`,
      `Environment=HOME=${DIR}`,
      `ExecStart=/bin/sh -c 'while :; do ${PACKAGED_NODE} main.mjs start ${this.#target}; done'`,
    ]);
  }

  /** The errors with which that service was refused the log. */
  get refusals(): string[] {
    return [...new Set(readFileSync(this.#file('starts'), 'utf8').trim().split('\n'))];
  }

  get acknowledged(): Acknowledged[] {
    const lines = readFileSync(this.#file('acknowledged'), 'utf8').split('\n');
    return lines.slice(0, -1).map((line) => JSON.parse(line));
  }

  /** Ends a pause, and waits for new acknowledgements. */
  async progress(): Promise<void> {
    await rm(this.#file('pause'), { force: true });
    const before = this.acknowledged.length;
    await until('the application to append', () => this.acknowledged.length > before + 2);
  }

  /** The application stays connected, but has nothing to append. */
  async pause(): Promise<void> {
    await rm(this.#file('paused'), { force: true });
    await this.#host.write(`${DIR}/pause`, '');
    await until('the application to pause', () => existsSync(this.#file('paused')));
  }

  /** Raises the rate from 3 appends a second to at most 100. */
  async hurry(): Promise<void> {
    await this.#host.write(`${DIR}/hurry`, '');
  }

  /** Restarts the application, which no longer expects these entries in the log. */
  async restartWithout(lost: readonly Acknowledged[]): Promise<void> {
    await this.#host.run('systemctl stop application');
    const remaining = this.acknowledged.filter(({ text }) => lost.every((one) => one.text !== text));
    await this.#host.write(
      `${DIR}/acknowledged`,
      remaining.map((one) => `${JSON.stringify(one)}\n`).join(''),
    );
    await this.#host.run('systemctl start application');
  }

  async listMissing(): Promise<Acknowledged[]> {
    await this.#host.run(
      `. ./.profile; cd ${DIR}; HOME=$(mktemp -d) ${PACKAGED_NODE} main.mjs check ${this.#target}`,
    );
    return JSON.parse(readFileSync(this.#file('missing'), 'utf8'));
  }

  #file(name: string): string {
    return this.#host.path(`${DIR}/${name}`);
  }
}
