import { appendFile, writeFile } from 'node:fs/promises';
import { onTestFinished, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Promoted, PromotePlan } from '../../../src/commands/standby/schema.ts';
import { GrpcRestateCluster } from '../../../src/engines/restate/restateCluster.ts';
import { type Sandbox, urlOf } from '../../../src/lab/sandbox/layout.ts';
import { nodeConfigPath } from '../../../src/lab/sandbox/restate/members.ts';
import { createSecondSite } from '../../../src/lab/sandbox/restate/secondSite.ts';
import { CliSandbox } from '../cli.ts';
import { validated } from '../inProcess.ts';
import { realClock } from '../realClock.ts';
import { eventually } from '../restate.ts';
import { FaultProxy } from '../s3/faultProxy.ts';
import { DataFollowerProcess, StandbyFollowerProcess } from './dataFollower.ts';
import { upWithSnapshots } from './newNodes.ts';

/** The nodes that are production or a standby. Everything that they start ends with the test. */
export class Site {
  readonly cli: CliSandbox;
  readonly state: Sandbox['state'];
  readonly names: string[];
  readonly config: string;
  readonly cluster: GrpcRestateCluster;

  constructor({ dir, state }: Sandbox) {
    this.cli = new CliSandbox(dir);
    this.state = state;
    this.names = state.logServers.map(({ id }) => id);
    this.config = this.cli.file('vlog-dr.yaml');
    this.cluster = new GrpcRestateCluster({
      addresses: state.logServers.map(({ port }) => urlOf(port)),
      requestTimeoutMs: 15_000,
    });
    onTestFinished(() => this.cluster.close());
  }

  /** Acts on all nodes unless some are named. */
  async nodes(verb: 'start' | 'kill' | 'wipe' | 'pause' | 'resume', ...names: string[]): Promise<void> {
    await this.cli.must(0, 'sandbox', verb, ...(names.length > 0 ? names : this.names));
  }

  async configure(changes: object): Promise<void> {
    await writeFile(this.config, stringify({ ...parse(await this.cli.text('vlog-dr.yaml')), ...changes }));
  }

  archive(...flags: string[]): DataFollowerProcess {
    const follower = new DataFollowerProcess(this.config, ...flags);
    onTestFinished(async () => void (await follower.stop('SIGKILL')));
    return follower;
  }

  follow(...flags: string[]): StandbyFollowerProcess {
    const follower = new StandbyFollowerProcess(this.config, ...flags);
    onTestFinished(async () => void (await follower.stop('SIGKILL')));
    return follower;
  }

  /** Returns the JSON result, whatever the exit code. */
  async ask(...command: string[]) {
    return JSON.parse((await this.cli.run([...command, '--json'])).stdout);
  }

  /** Waits until the standby has everything that was acknowledged so far, and only these alarms. */
  async caughtUp(...alarms: string[]): Promise<void> {
    const now = Date.now();
    let last: unknown;
    await eventually('a standby that has caught up', async () => {
      await realClock.sleep(500);
      const status = await this.ask('standby', 'status');
      last = status;
      return (
        status.at >= now && status.alarms.map(({ kind }: { kind: string }) => kind).join() === alarms.join()
      );
    }).catch((cause) => {
      throw new Error(JSON.stringify(last), { cause });
    });
    validated('standby-status', JSON.stringify(last));
  }

  async apply(verb: 'promote' | 'switchover', ...flags: string[]): Promise<PromotePlan & Promoted> {
    const { stdout } = await this.cli.must(0, 'standby', verb, ...flags, '--apply', '--yes', '--json');
    return validated(`standby-${verb}`, stdout) as PromotePlan & Promoted;
  }
}

/**
 * Starts the bank in the east, and empty nodes in the west. The west may only read the repository, through
 * `gate`.
 */
export async function upTwoSites(nodes = 3) {
  onTestFinished(() => void vi.unstubAllEnvs());
  const sandbox = await upWithSnapshots({ inBucket: true, nodes });
  onTestFinished(() => sandbox.down());
  const production = { dir: sandbox.cli.dir, state: sandbox.state };
  const { repository, partitionSnapshots } = parse(await sandbox.cli.text('vlog-dr.yaml'));
  const gate = await FaultProxy.start(repository.endpoint, 1);
  onTestFinished(() => gate.stop());
  gate.isReadOnly = true;
  const url = `${partitionSnapshots.url}-west`;
  const settings = {
    repository: { ...repository, endpoint: gate.endpoint },
    partitionSnapshots: { ...partitionSnapshots, url },
  };
  const [east, west] = [
    new Site(production),
    new Site(await createSecondSite(production, `${production.dir}.west`, settings)),
  ];
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail')
      for (const id of west.names)
        console.error((await west.cli.text('output', `${id}.txt`).catch(String)).slice(-1_500));
    await west.cli.down();
  });
  vi.stubEnv('RESTATE_WORKER__SNAPSHOTS__DESTINATION', undefined);
  for (const [{ cli, names }, destination] of [
    [east, partitionSnapshots.url],
    [west, url],
  ] as const)
    for (const id of names)
      await appendFile(nodeConfigPath(cli.dir, id), `[worker.snapshots]\ndestination = "${destination}"\n`);
  await west.nodes('start');
  return { sandbox, east, west, gate, repository, partitionSnapshots };
}

export function awaitAlarm(
  follower: DataFollowerProcess | StandbyFollowerProcess,
  kind: string,
  event: 'alarm' | 'cleared' = 'alarm',
): Promise<void> {
  return eventually(`${event} ${kind}`, () => follower.seen(event).some((one) => one.kind === kind));
}
