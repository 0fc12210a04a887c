import type { DockerControl } from '../../config/config.ts';
import { scriptText, shellText } from '../../core/commandLine.ts';
import { assertDataInVolume, containerName, dockerDriver, inspectContainer } from './docker.ts';
import type { HostedServer, MemberDriver, Streams } from './driver.ts';
import type { StreamingRunner } from './runner.ts';
import { splitWords } from './systemdService.ts';

const DEFAULT_HELPER_IMAGE = 'debian:12-slim';

/** Controls the containers of etcd or ZooKeeper. */
export function dockerMemberDriver(control: DockerControl, run: StreamingRunner): MemberDriver {
  const driver = dockerDriver(run);
  const runInHelper = (server: HostedServer, script: string, streams?: Streams): Promise<string> =>
    run(server, ['sh', '-c', `${defineHelper(control, server)}; helper "$1"`, 'sh', script], streams);
  return {
    ...driver,
    sharesPrograms: true,
    // Without a majority, a member's own container may exit at any moment.
    runScript: (server, script) => runInHelper(server, script),
    async transfer(server, script, streams) {
      await runInHelper(server, script, streams);
    },
    async check(server) {
      await driver.check?.(server);
      assertDataInVolume(server, await inspectContainer(run, server));
    },
    async describe(server) {
      const { Path = '', Args, Config, HostConfig } = await inspectContainer(run, server);
      const env = Object.fromEntries((Config.Env ?? []).map((one) => one.split(/=(.*)/s, 2)));
      // The command may be a shell script in a single word.
      const args = [Path, ...(Args ?? [])].flatMap((word) => splitWords(word.replaceAll('\\\n', ' ')));
      const [user] = Config.User?.split(':') ?? [];
      const restartPolicy = HostConfig.RestartPolicy?.Name || 'no';
      return {
        label: `the container ${containerName(server)}`,
        configured: [{ args, env, cwd: Config.WorkingDir || '/', ...(user && { user }) }],
        running: [],
        ...(!['always', 'unless-stopped'].includes(restartPolicy) && { restartPolicy }),
      };
    },
    // The container's restart policy decides whether it starts at boot.
    enable: driver.start,
    async diagnose(server) {
      const { Id, State } = await inspectContainer(run, server);
      const logs = shellText(['docker', 'logs', '--tail=20', `--since=${State.StartedAt ?? 0}`, Id]);
      return { isDown: State.Status === 'exited', log: await run(server, ['sh', '-c', `${logs} 2>&1`]) };
    },
  };
}

/**
 * Returns one line that defines the shell function `helper SCRIPT [ARGUMENT...]`. The function runs the script
 * in a new container that has the member's volumes and no network, and passes on its input and output.
 *
 * etcd's own images have no shell. The container then comes from the helper image, and gets etcd's programs from
 * the member's image. They are not taken from the member's container, which may have changed them.
 */
export function defineHelper(
  { helperImage = DEFAULT_HELPER_IMAGE }: DockerControl,
  server: HostedServer,
): string {
  const member = scriptText([containerName(server)]);
  const inspect = (field: string): string => `$(docker container inspect -f "{{${field}}}" ${member})`;
  const body = [
    `image=${inspect('.Image')} && user=${inspect('.Config.User')} || exit`,
    'script=$1',
    'shift',
    // This container is never started. Docker can copy files only out of containers.
    'source=$(docker create --network=none --entrypoint=none "$image") || exit',
    'id=',
    'trap "docker rm -fv \\$source \\$id >/dev/null 2>&1" EXIT',
    'programs=',
    `docker cp -L $source:/bin/sh - >/dev/null 2>&1 || { image=${scriptText([helperImage])}; programs="etcd etcdctl etcdutl"`,
    // The helper image does not know the names of the other image's users.
    'case $user in *[!0-9:]*) user=;; esac; }',
    `id=$(docker create -i --network=none --volumes-from=${member} --user="$user" --entrypoint=sh "$image" -c "$script" sh "$@") || exit`,
    'for name in $programs; do docker cp -L $source:/usr/local/bin/$name - 2>/dev/null | docker cp - $id:/usr/local/bin || exit',
    'done',
    'docker start -ai $id',
  ];
  return `helper() ( ${body.join('; ')} )`;
}
