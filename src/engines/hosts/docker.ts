import { posix } from 'node:path';
import { z } from 'zod';
import { PortError } from '../../core/errors.ts';
import { GRACE_SECONDS, type HostDriver, type HostedServer } from './driver.ts';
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

export function dockerDriver(run: Runner): HostDriver {
  const inspect = async (server: HostedServer): Promise<Container> => {
    const output = await run(server, ['docker', 'container', 'inspect', '--', containerName(server)]);
    try {
      return z.tuple([containerSchema]).parse(JSON.parse(output))[0];
    } catch {
      // The output is not quoted, because it includes the container's environment.
      throw refusal(server, 'the output of `docker container inspect` has an unknown format');
    }
  };
  return {
    name: 'Docker',
    state: async (server) => (STOPPED.includes((await inspect(server)).State.Status) ? 'stopped' : 'running'),
    async stop(server, how) {
      const container = await inspect(server);
      assertSurvivesStop(server, container);
      const seconds = how === 'in order' ? GRACE_SECONDS : 0;
      await run(server, ['docker', 'stop', '-t', String(seconds), container.Id]);
    },
    async start(server) {
      await run(server, ['docker', 'start', '--', containerName(server)]);
    },
    async runScript(server, script) {
      const container = await inspect(server);
      const { Id, Image, State, Config } = container;
      assertDataInVolume(server, container);
      if (State.Status === 'running') return await run(server, ['docker', 'exec', Id, 'sh', '-c', script]);
      // Use the id of the server's own image, because its tag may have moved, and another image would have to
      // be pulled.
      const user = Config.User ? [`--user=${Config.User}`] : [];
      const helper = ['--rm', '--network=none', `--volumes-from=${Id}`, ...user, '--entrypoint=sh', Image];
      return await run(server, ['docker', 'run', ...helper, '-c', script]);
    },
    check: async (server) => assertSurvivesStop(server, await inspect(server)),
  };
}

function containerName({ name, container = name }: HostedServer): string {
  return container;
}

function assertSurvivesStop(server: HostedServer, { HostConfig }: Container): void {
  if (HostConfig.AutoRemove)
    throw refusal(
      server,
      'it was started with --rm, so stopping it would delete it and its anonymous volumes',
    );
}

/** A helper container sees only the volumes of the server's container. */
function assertDataInVolume(server: HostedServer, { Mounts }: Container): void {
  for (const path of server.lastingDirs ?? []) {
    const directory = `${posix.resolve('/', path)}/`;
    const contains = ({ Destination }: Container['Mounts'][number]) =>
      directory.startsWith(posix.join(Destination, '/'));
    if (!Mounts.some((mount) => mount.Type !== 'tmpfs' && contains(mount)))
      throw refusal(server, `${directory} is not in a volume or a bind mount`);
  }
}

function refusal(server: HostedServer, message: string): PortError {
  return new PortError('conflict', { subject: `container ${containerName(server)}`, message });
}
