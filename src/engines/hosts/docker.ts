import { posix } from 'node:path';
import { z } from 'zod';
import { parseJson } from '../../core/codec/json.ts';
import { isPortError, PortError } from '../../core/errors.ts';
import { GRACE_SECONDS, type HostDriver, type HostedServer } from './driver.ts';
import type { Runner } from './runner.ts';

/** The fields of `docker container inspect` that the driver uses. */
const containerSchema = z.object({
  Id: z.string(),
  Image: z.string(),
  Path: z.string().optional(),
  Args: z.array(z.string()).nullish(),
  State: z.object({ Status: z.string(), StartedAt: z.string().optional() }),
  Config: z.object({
    User: z.string().optional(),
    Env: z.array(z.string()).nullish(),
    WorkingDir: z.string().optional(),
  }),
  HostConfig: z.object({ AutoRemove: z.boolean(), RestartPolicy: z.object({ Name: z.string() }).optional() }),
  Mounts: z.array(z.object({ Type: z.string(), Destination: z.string() })),
});
type Container = z.infer<typeof containerSchema>;

const STOPPED = ['created', 'exited', 'dead'];

export async function inspectContainer(run: Runner, server: HostedServer): Promise<Container> {
  const output = await run(server, ['docker', 'container', 'inspect', '--', containerName(server)]).catch(
    (error: unknown) => {
      if (!isPortError(error) || !/no such container/i.test(error.message)) throw error;
      throw new PortError('notFound', {
        subject: `container ${containerName(server)}`,
        message:
          'no such container. If it was removed, create it again without starting it, for example with ' +
          `\`docker compose create\`. If it has another name, set the \`container\` of ${server.name}`,
      });
    },
  );
  try {
    return z.tuple([containerSchema]).parse(parseJson(output))[0];
  } catch {
    // The output is not quoted, because it includes the container's environment.
    throw refusal(server, 'the output of `docker container inspect` has an unknown format');
  }
}

export function dockerDriver(run: Runner): HostDriver {
  const inspect = (server: HostedServer): Promise<Container> => inspectContainer(run, server);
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

export function containerName({ name, container = name }: HostedServer): string {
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
export function assertDataInVolume(server: HostedServer, { Mounts }: Container): void {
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
