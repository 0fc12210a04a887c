import { z } from 'zod';
import { name, path } from './values.ts';

export const unitName = z.string().regex(/^[A-Za-z0-9:_.@-]{1,256}$/, 'a systemd unit name');

/** ssh substitutes these words into the `ProxyCommand` of its configuration, which a shell runs. */
export const sshWord = z.string().regex(/^\w[\w.:@-]{0,254}$/, 'letters, digits, and any of . : @ - _');

const automatic = z
  .boolean()
  .exactOptional()
  .describe('Whether vlog-dr carries out the steps itself, instead of printing commands. Default: false.');

const sudo = z
  .boolean()
  .exactOptional()
  .describe('Whether to run every command with `sudo -n`. Default: false.');

const sshSchema = z.strictObject({
  user: sshWord.exactOptional().describe('The user on the hosts.'),
  port: z.number().int().min(1).max(65_535).exactOptional().describe('The port of sshd.'),
  identityFile: path.exactOptional().describe('The private key.'),
  configFile: path.exactOptional().describe('The configuration file of ssh. Default: `~/.ssh/config`.'),
});

const hook = z.array(path, 'a list: the program, then its arguments').min(1);

const systemd = (defaultUnit: string) =>
  z.strictObject({
    kind: z.literal('systemd'),
    automatic,
    unit: unitName.exactOptional().describe(`The systemd unit. Default: ${defaultUnit}.`),
    userUnit: z.boolean().exactOptional().describe('Whether to use `systemctl --user`. Default: false.'),
    ssh: sshSchema.exactOptional().describe("Settings that override ssh's own configuration."),
    sudo,
  });

const docker = (server: string) => ({
  kind: z.literal('docker'),
  automatic,
  ssh: sshSchema
    .exactOptional()
    .describe(`If set, even to \`{}\`, \`docker\` runs on each ${server}'s host instead of this machine.`),
  sudo,
});
const kubernetes = {
  kind: z.literal('kubernetes'),
  automatic,
  namespace: name.exactOptional().describe("The namespace of the pods. Default: the cluster's name."),
  context: path.exactOptional().describe('The kubeconfig context. Default: the current one.'),
  kubeconfig: path.exactOptional().describe('The kubeconfig file. Default: the one that kubectl uses.'),
};

const hooks = (server: string) =>
  z.strictObject({
    kind: z.literal('hooks'),
    status: hook.describe('A command that prints `running`, `stopped` or `unreachable`.'),
    stop: hook.describe(`A command that stops the ${server}, so that it stays stopped.`),
    start: hook.describe(`A command that starts the ${server}.`),
    shell: hook.describe(
      `A command that runs \`sh\` with access to the ${server}'s directory, and passes on its input.`,
    ),
  });

/** How Restate's nodes are run. */
export const processControlSchema = z.discriminatedUnion(
  'kind',
  [
    systemd('`restate-server`'),
    z.strictObject(docker('node')),
    z.strictObject({
      ...kubernetes,
      portForward: z
        .boolean()
        .exactOptional()
        .describe('Whether to reach the nodes through the API server. Default: false.'),
      operatorNamespace: name
        .exactOptional()
        .describe("Ignored, because Restate's operator is never changed."),
    }),
    hooks('node'),
  ],
  'systemd, docker, kubernetes or hooks',
);

/** How the members of etcd or ZooKeeper are run. */
export const memberControlSchema = () =>
  z
    .discriminatedUnion(
      'kind',
      [
        systemd('`etcd` or `zookeeper`'),
        z.strictObject({
          ...docker('member'),
          helperImage: path
            .exactOptional()
            .describe(
              "The image that supplies a shell if the member's image has none. Default: `debian:12-slim`.",
            ),
        }),
        z.strictObject({
          ...kubernetes,
          namespace: name.describe('The namespace of the pods.'),
          helperImage: path
            .exactOptional()
            .describe("The image of the pod that changes a member's volume. Default: the member's image."),
        }),
        hooks('member'),
      ],
      'systemd, docker, kubernetes or hooks',
    )
    .exactOptional()
    .describe(
      'How `force-new-cluster` stops and starts the members of etcd or ZooKeeper. Default: print the commands for systemd.',
    );
