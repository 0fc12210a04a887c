import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Distance, Network } from '../../test/support/distance/network.ts';
import type { Traffic } from '../../test/support/distance/traffic.ts';
import type { Setting } from './benchmark.ts';
import { BIN, type Ran, ROOT, runProgram } from './programs.ts';

export interface FarRun extends Ran {
  readonly traffic: Traffic;
}

type RunOptions = Omit<NonNullable<Parameters<typeof runProgram>[2]>, 'env'>;

const REDIRECT = `--import=${pathToFileURL(join(ROOT, 'test', 'support', 'distance', 'redirect.mjs'))}`;

/** Runs commands as if on a machine at some distance from a bucket and from servers. */
export class FarMachine {
  readonly network: Network;

  private constructor(network: Network) {
    this.network = network;
  }

  static async start(
    { defer }: Pick<Setting, 'defer'>,
    bucket: string,
    servers: readonly string[],
  ): Promise<FarMachine> {
    const network = await Network.to(bucket, servers);
    defer(async () => network.close());
    return new FarMachine(network);
  }

  async run(distance: Distance, args: readonly string[], options?: RunOptions): Promise<FarRun> {
    const { network } = this;
    network.distance = distance;
    network.take();
    const ran = await runProgram(process.execPath, [REDIRECT, BIN, ...args], {
      ...options,
      env: network.env,
    });
    return { ...ran, traffic: network.take() };
  }
}
