import { posix } from 'node:path';
import { z } from 'zod';
import { PortError } from '../../../../core/errors.ts';
import type { NodeLocation } from '../../cluster.ts';
import { ownDirectory } from '../dataLayout.ts';
import { GRACE_SECONDS, type NodeDriver } from './nodeDriver.ts';
import type { Runner } from './runner.ts';

/** The fields of `docker container inspect` that the driver uses. */
const containerSchema = z.object({
  Id: z.string(),
  Image: z.string(),
  State: z.object({ Status: z.string() }),
  Config: z.object({ User: z.string().optional() }),
  HostConfig: z.object({ AutoRemove: z.boolean() }),
  Mounts: z.array(z.object({ Type: z.string(), Destination: z.string() })),
});
type Container = z.infer<typeof containerSchema>;

const STOPPED = ['created', 'exited', 'dead'];

export function dockerDriver(run: Runner): NodeDriver {
  const inspect = async (node: NodeLocation): Promise<Container> => {
    const output = await run(node, ['docker', 'container', 'inspect', '--', containerName(node)]);
    try {
      return z.tuple([containerSchema]).parse(JSON.parse(output))[0];
    } catch {
      // The output is not quoted, because it includes the container's environment.
      throw refusal(node, 'the output of `docker container inspect` has an unknown format');
    }
  };
  return {
    name: 'Docker',
    state: async (node) => (STOPPED.includes((await inspect(node)).State.Status) ? 'stopped' : 'running'),
    async stop(node, how) {
      const container = await inspect(node);
      assertSurvivesStop(node, container);
      const seconds = how === 'in order' ? GRACE_SECONDS : 0;
      await run(node, ['docker', 'stop', '-t', String(seconds), container.Id]);
    },
    async start(node) {
      await run(node, ['docker', 'start', '--', containerName(node)]);
    },
    async runScript(node, script) {
      const container = await inspect(node);
      const { Id, Image, State, Config } = container;
      assertDataInVolume(node, container);
      if (State.Status === 'running') return await run(node, ['docker', 'exec', Id, 'sh', '-c', script]);
      // Use the id of the node's own image, because its tag may have moved, and another image would have to
      // be pulled.
      const user = Config.User ? [`--user=${Config.User}`] : [];
      const helper = ['--rm', '--network=none', `--volumes-from=${Id}`, ...user, '--entrypoint=sh', Image];
      return await run(node, ['docker', 'run', ...helper, '-c', script]);
    },
    check: async (node) => assertSurvivesStop(node, await inspect(node)),
  };
}

function containerName({ name, container = name }: NodeLocation): string {
  return container;
}

function assertSurvivesStop(node: NodeLocation, { HostConfig }: Container): void {
  if (HostConfig.AutoRemove)
    throw refusal(node, 'it was started with --rm, so stopping it would delete it and its anonymous volumes');
}

/** A helper container sees only the volumes of the node's container. */
function assertDataInVolume(node: NodeLocation, { Mounts }: Container): void {
  const directory = `${posix.resolve('/', ownDirectory(node.dataDir ?? '', node.name))}/`;
  const contains = ({ Destination }: Container['Mounts'][number]) =>
    directory.startsWith(posix.join(Destination, '/'));
  if (!Mounts.some((mount) => mount.Type !== 'tmpfs' && contains(mount)))
    throw refusal(node, `${directory} is not in a volume or a bind mount`);
}

function refusal(node: NodeLocation, message: string): PortError {
  return new PortError('conflict', { subject: `container ${containerName(node)}`, message });
}
