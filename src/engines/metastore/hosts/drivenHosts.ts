import { chmod } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { omitUndefined } from '../../../core/compare.ts';
import { attempt, DrError, isPortError, type PortError } from '../../../core/errors.ts';
import { GRACE_SECONDS, type HostedServer, type MemberDriver } from '../../hosts/driver.ts';
import { serverHost } from '../../hosts/runner.ts';
import { waitFor } from '../../hosts/wait.ts';
import type { MemberHost } from '../admin.ts';
import { fetchData } from './fetch.ts';
import { guardScript } from './guardScript.ts';
import { type Inspection, inspectHost, obstacle } from './inspect.ts';
import { assignDirectories, installScript } from './installScript.ts';
import {
  findExpectation,
  findMember,
  type HostRun,
  type MemberHosts,
  type MemberHostsOptions,
} from './memberHosts.ts';
import type { MemberProduct, NewData } from './product.ts';
import { describeSurplus, revealMovedVoters } from './voterHosts.ts';

const STOPPING = { forMs: 5 * GRACE_SECONDS * 1_000, everyMs: 250 };
/** A member may have to be scheduled, attach its volume and load a large snapshot. */
const STARTING_MS = 10 * 60_000;
/** How long `inspect` repeats an earlier result. */
const CURRENT_MS = 30_000;
const WRONG_TARGET =
  'it is reported as stopped, but a server answers at its address; ' +
  'the configuration names the wrong host, unit, container or pod';

/** Replaces members through a driver. */
export class DrivenHosts<Member extends { readonly name: string }> implements MemberHosts {
  readonly controlledBy = 'tool';
  readonly #driver: MemberDriver;
  readonly #product: MemberProduct<Member>;
  readonly #members: readonly Member[];
  readonly #context: MemberHostsOptions;
  readonly #inspections = new Map<string, Promise<Inspection | PortError>>();
  readonly #inspectedAt = new Map<string, number>();
  /** The replaced members whose directory only the configuration names. An empty one cannot be checked in advance. */
  readonly #assumedDirs = new Map<string, string>();

  constructor(
    driver: MemberDriver,
    product: MemberProduct<Member>,
    members: readonly Member[],
    context: MemberHostsOptions,
  ) {
    this.#driver = driver;
    this.#product = product;
    this.#members = members;
    this.#context = context;
  }

  inspect(): Promise<readonly MemberHost[]> {
    // An operator may have thought about the plan for a long time.
    for (const [name, at] of this.#inspectedAt)
      if (this.#context.clock.now() - at > CURRENT_MS) this.#forget(name);
    return Promise.all(
      this.#members.map(async (member) => this.#describe(member, await this.#inspect(member.name))),
    );
  }

  async fetch(name: string, to: string): Promise<void> {
    const found = await this.#inspect(name);
    // The failure is wrapped, because a refused login to a host says nothing about the MetaStore's password.
    if (isPortError(found)) throw obstacle({ name: `the host of ${name}` }, found.message);
    const { dataDir } = found.layout;
    if (!found.hasData) throw obstacle({ name }, `it has no data in ${dataDir}`);
    if (found.files.length === 0)
      throw obstacle(
        { name },
        `its data in ${dataDir} lacks the database or the log. If it has a database or a snapshot, ` +
          'copy that file to this machine and pass it with --snapshot',
      );
    await fetchData(this.#driver, found, to);
  }

  async fetchPrograms(names: readonly string[], to: string): Promise<boolean> {
    if (!this.#driver.sharesPrograms) return false;
    const inspections = await Promise.all(this.#members.map(({ name }) => this.#inspect(name)));
    const [server] = inspections.flatMap((found) => (isPortError(found) ? [] : found.server));
    if (server === undefined) return false;
    const output = await this.#driver.runScript(
      server,
      `for name in ${names.join(' ')}; do command -v $name; done; :`,
    );
    const files = (output.match(/^\/.*/gm) ?? []).map((path) => ({ path, copyAs: posix.basename(path) }));
    if (files.length === 0) return false;
    await fetchData(this.#driver, { server, files }, to);
    await Promise.all(files.map(({ copyAs }) => chmod(join(to, copyAs), 0o700)));
    return true;
  }

  async replace(name: string, data: NewData, run: HostRun): Promise<string | undefined> {
    try {
      // A host that failed earlier may have been repaired, or have come up, in the meantime.
      if (isPortError(await this.#inspect(name))) this.#forget(name);
      const found = await this.#inspect(name);
      if (isPortError(found)) throw found;
      return await this.#replace(found, data, run);
    } catch (cause) {
      if (!isPortError(cause)) throw cause;
      throw new DrError('E_NODE_CONTROL', {
        message:
          `Cannot replace ${name} through ${this.#driver.name}: ${cause.message.replace(/\.$/, '')}. ` +
          'No data was deleted.',
        context: { member: name },
        cause,
      });
    }
  }

  patience(name: string): ReturnType<MemberHosts['patience']> {
    const driver = this.#driver;
    const server = this.#product.locate(findMember(this.#members, name));
    const diagnose = async () =>
      (await driver.diagnose?.(server)) ?? { isDown: (await driver.state(server)) === 'stopped', log: '' };
    const dataDir = this.#assumedDirs.get(name);
    const advice =
      dataDir &&
      `If ${name} does not use ${dataDir}, press Ctrl-C, correct its directories in the configuration, and plan again.`;
    return { forMs: STARTING_MS, diagnose, advice };
  }

  async #replace(found: Inspection, data: NewData, run: HostRun): Promise<string | undefined> {
    const [driver, product] = [this.#driver, this.#product];
    const { server, layout, owner, hasData } = found;
    const { name } = server;
    const { runId } = run;
    const directories = assignDirectories(layout);
    const installation = { product, name, runId, data, layout, directories, owner: owner?.uid ?? '' };
    const script = await installScript(installation);
    const expected = findExpectation(run, name);
    const isAsPlanned = expected.oldData === 'expendable' || hasData === (expected.oldData === 'copied');
    if (!isAsPlanned || layout.isLogDirUnknown)
      await driver.runScript(server, toLine(guardScript({ ...installation, expected })));
    await this.#stop(server);
    await driver.transfer(server, toLine(script), omitUndefined({ inputFile: data.input }));
    await driver.enable(server);
    if (layout.isAssumed) this.#assumedDirs.set(name, layout.dataDir);
    return hasData ? posix.join(layout.dataDir, `${product.stateDir}.${runId}.old`) : undefined;
  }

  async #stop(server: HostedServer): Promise<void> {
    const driver = this.#driver;
    // The old member has nothing left to save, and a graceful stop would wait for its lost peers.
    const state = (await driver.kill?.(server)) ?? (await driver.state(server));
    if (state === 'running') {
      await driver.stop(server, 'at once');
      const reason = await waitFor(this.#context, {
        ...STOPPING,
        goal: `${server.name} to stop`,
        attempt: async () => {
          if ((await driver.state(server)) !== 'stopped') throw new Error('it is not reported as stopped');
        },
      });
      if (reason !== undefined) throw obstacle(server, reason);
    }
    if (await this.#context.answers(server.name)) throw obstacle(server, WRONG_TARGET);
  }

  #inspect(name: string): Promise<Inspection | PortError> {
    const inspection =
      this.#inspections.get(name) ??
      attempt(async () => {
        const answers = () => this.#context.answers(name);
        const found = await inspectHost(this.#driver, this.#product, findMember(this.#members, name), {
          answers,
          clock: this.#context.clock,
        });
        if (found.isStopped && (await answers())) throw obstacle(found.server, WRONG_TARGET);
        return await this.#resolveVoters(found);
      }).finally(() => this.#inspectedAt.set(name, this.#context.clock.now()));
    this.#inspections.set(name, inspection);
    return inspection;
  }

  async #resolveVoters(found: Inspection): Promise<Inspection> {
    const { server, layout } = found;
    if (layout.voters === undefined) return found;
    if (layout.voters.length < this.#members.length)
      throw obstacle(
        server,
        `it lists ${layout.voters.length} voters, ${describeSurplus(this.#members.length)}`,
      );
    const hosts = this.#members
      .map((member) => this.#product.locate(member))
      .flatMap((one) => [serverHost(one), one.address.replace(/^\[|\]?:\d+$/g, '')]);
    const voters = await revealMovedVoters(layout.voters, { hosts, ownId: layout.myid }, (script) =>
      this.#driver.runScript(server, script),
    );
    return { ...found, layout: { ...layout, voters } };
  }

  #forget(name: string): void {
    this.#inspections.delete(name);
    this.#inspectedAt.delete(name);
  }

  #describe(member: Member, found: Inspection | PortError): MemberHost {
    const server = this.#product.locate(member);
    const head = { name: member.name, host: serverHost(server), through: this.#driver.name };
    if (isPortError(found)) {
      const state = isPortError(found, 'unavailable') ? 'down' : 'blocked';
      return { ...head, state, obstacle: found.message.replace(/\.$/, '') };
    }
    const { service, layout, owner, hasData, version, freeBytes, isStopped, assumed } = found;
    return {
      ...head,
      state: 'ready',
      service: service.label,
      dataDir: layout.dataDir,
      hasData,
      ...(!isStopped && { isRunning: true }),
      ...omitUndefined({
        logDir: layout.logDir,
        owner: owner?.name,
        isEnabled: service.isEnabled,
        restartPolicy: service.restartPolicy,
        version,
        freeBytes,
        assumed,
        quotaBytes: layout.quotaBytes,
        observers: layout.observers,
        voters: layout.voters,
      }),
    };
  }
}

function toLine(commands: readonly string[]): string {
  return ['set -e', ...commands].join('; ');
}
