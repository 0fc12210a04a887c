import { clusterId, serverId } from '../../../src/core/ids.ts';
import { ownership } from '../../../src/log/server/lmdb/open.ts';
import { startLogServer } from '../../../src/log/server/server.ts';
import { systemClock, systemRandom } from '../../../src/system/machine.ts';

/**
 * Runs a LogServer as a process: `node program.js DATA_DIR SERVER_ID CLUSTER_ID`. It prints its address and
 * pid, and stops on SIGTERM.
 */
const [, , dataDir = '', id = '', cluster = ''] = process.argv;
const server = await startLogServer({
  dataDir,
  serverId: serverId(id),
  clusterId: clusterId(cluster),
  location: 'region/zone',
  format: true,
  host: '127.0.0.1',
  port: 0,
  connect: () => undefined,
  clock: systemClock,
  random: systemRandom(),
  owner: await ownership(),
  software: 'test',
  report: (failure) => process.stderr.write(`${String(failure)}\n`),
});
process.once('SIGTERM', () => {
  void server.stop().then(() => process.stdout.write('stopped\n'));
});
process.stdout.write(`${server.url} ${process.pid}\n`);
