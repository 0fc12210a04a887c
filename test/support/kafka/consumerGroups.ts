import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join, resolve } from 'node:path';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import type { Broker } from './broker.ts';
import { checkCommandConfig } from './commandConfig.ts';

/** A stand-in for `kafka-consumer-groups.sh --reset-offsets --from-file`, after `ConsumerGroupCommand`. */

const OPTIONS = {
  'bootstrap-server': { type: 'string' },
  group: { type: 'string' },
  'reset-offsets': { type: 'boolean' },
  'from-file': { type: 'string' },
  execute: { type: 'boolean' },
  'command-config': { type: 'string' },
} as const;

/**
 * Returns the tool's output, and throws if the tool fails. Like the real tool, it only prints an error if the
 * group has members. Any well-formed `--bootstrap-server` is accepted, because it may name a proxy.
 */
export async function resetOffsets(broker: Broker, args: string[], cwd: string): Promise<string> {
  const { values } = parseArgs({ args, options: OPTIONS });
  for (const name of ['bootstrap-server', 'group', 'reset-offsets', 'from-file'])
    if (values[name] === undefined) throw new Error(`Missing required argument "[${name}]"`);
  const invalid = values['bootstrap-server'].split(',').find((server) => !/.:\d+$/.test(server.trim()));
  if (invalid !== undefined) throw new Error(`Invalid url in bootstrap.servers: ${invalid}`);
  await checkCommandConfig(broker, values['command-config'], cwd);
  const { group, execute } = values;
  if (broker.hasMembers(group))
    return `Error: Assignments can only be reset if the group '${group}' is inactive, but the current state is Stable.\n`;
  const output = execute ? [] : ['WARN: No action will be performed as the --execute option is missing.'];
  const rows = (await readFile(resolve(cwd, values['from-file']), 'utf8')).trimEnd().split(/\r?\n/);
  const offsets = new Map<string, bigint>();
  for (const row of rows) {
    const [, topic, index, offset] = /^([^,]+),(\d+),(-?\d+)$/.exec(row) ?? [];
    if (topic === undefined) throw new Error(`The row is not TOPIC,PARTITION,OFFSET: ${row}`);
    const partition = broker.topics.get(topic)?.[Number(index)];
    if (partition === undefined) throw new Error(`The partition ${topic}-${index} does not exist`);
    const [wanted, { first, end }] = [BigInt(offset), partition];
    const clamped = wanted > end ? end : wanted < first ? first : wanted;
    const reason = wanted > end ? 'higher than latest' : 'lower than earliest';
    if (clamped !== wanted)
      output.push(
        `WARN New offset (${wanted}) is ${reason} offset for topic partition ${topic}-${index}. Value will be set to ${clamped}`,
      );
    offsets.set(`${topic},${Number(index)}`, clamped);
  }
  output.push('GROUP TOPIC PARTITION NEW-OFFSET');
  for (const [key, offset] of offsets) {
    output.push(`${group} ${key.replace(',', ' ')} ${offset}`);
    if (execute) broker.groups.set(group, (broker.groups.get(group) ?? new Map()).set(key, offset));
  }
  return `${output.join('\n')}\n`;
}

/** Saves its arguments, and waits on descriptor 3 for the result, so that later lines run after the reset. */
const SCRIPT = `#!/bin/sh
printf '%s\\0' "$PWD" "$@" > "$0.call"
echo >&3
read -r status <&3
if [ "$status" = 0 ]; then cat "$0.output"; else cat "$0.output" >&2; fi
exit "$status"
`;

/** Runs the lines as one script of `sh -e`. Returns its output, and throws if a line fails. */
export async function runPrinted(broker: Broker, lines: string[], cwd: string): Promise<string> {
  const bin = await mkdtemp(join(tmpdir(), 'vlog-dr-kafka-'));
  const tool = join(bin, 'kafka-consumer-groups.sh');
  try {
    await writeFile(tool, SCRIPT, { mode: 0o755 });
    const shell = spawn('sh', ['-ec', lines.join('\n')], {
      cwd,
      env: { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH}` },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
    const calls = shell.stdio[3] as Duplex;
    calls.on('data', async () => {
      const [directory, ...args] = (await readFile(`${tool}.call`, 'utf8')).split('\0').slice(0, -1);
      const [status, output] = await resetOffsets(broker, args, directory).then(
        (printed) => [0, printed] as const,
        (error: Error) => [1, `${error.message}\n`] as const,
      );
      await writeFile(`${tool}.output`, output);
      calls.write(`${status}\n`);
    });
    const [stdout, stderr, [code]] = await Promise.all([
      text(shell.stdout),
      text(shell.stderr),
      once(shell, 'close'),
    ]);
    if (code !== 0) throw new Error(`The printed lines failed with exit code ${code}: ${stderr}`);
    return stdout;
  } finally {
    await rm(bin, { recursive: true, force: true });
  }
}
