import { expect } from 'vitest';
import { parse } from 'yaml';
import type { CliSandbox } from './cli.ts';
import { base64 } from './etcd.ts';
import { assessSandbox } from './lostMember.ts';

export const PATIENTLY = { timeout: 60_000, interval: 200 };

/** Another application that keeps its keys in a sandbox's etcd. */
export async function openOtherApplication(sandbox: CliSandbox) {
  const { members } = parse(await sandbox.text('vlog-dr.yaml')).metaStore;
  const call = async (name: string, path: string, request: object) => {
    const { clientUrl } = members.find((member) => member.name === name);
    let reply: { header?: object; kvs?: { value: string }[] } = {};
    // etcd answers with an error until it has elected a leader.
    const send = async () => {
      const body = JSON.stringify(request);
      reply = await (await fetch(`${clientUrl}/v3/${path}`, { method: 'POST', body })).json();
      return reply;
    };
    await expect.poll(send, PATIENTLY).toHaveProperty('header');
    return reply;
  };
  const get = async (name: string, key: string) => {
    const { kvs } = await call(name, 'kv/range', { key: base64(key) });
    return kvs?.[0] && Buffer.from(kvs[0].value, 'base64').toString();
  };
  return {
    get,
    put: (name: string, key: string, value: string) =>
      call(name, 'kv/put', { key: base64(key), value: base64(value) }),
    delete: (name: string, key: string) => call(name, 'kv/deleterange', { key: base64(key) }),
    /** The read waits for the member to catch up, and the defragmentation writes its database to its disk. */
    async flush(name: string) {
      await get(name, '/any');
      const { clientUrl } = members.find((member) => member.name === name);
      await fetch(`${clientUrl}/v3/maintenance/defragment`, { method: 'POST', body: '{}' });
    },
  };
}

const findCommand = (screen: string, before: string): string[] => {
  const [, command] = screen.replaceAll(/\s+/g, ' ').match(`${before} \`vlog-dr ([^\`]+)\``) ?? [];
  expect(command, screen).toBeDefined();
  return command.split(' ');
};

/** Follows the advice on `screen` to stop all members and compare their data. Returns the plan that it prints. */
export async function compareStoppedMembers(sandbox: CliSandbox, screen: string, ...more: string[]) {
  const command = findCommand(screen, 'stop all members, and run');
  await sandbox.must(0, 'sandbox', 'kill', 'm1', 'm2', 'm3');
  const { stdout, stderr } = await sandbox.run([...command, ...more]);
  return stdout + stderr;
}

/** Runs the plan's next command, which must end every finding about the MetaStore. */
export async function applyAsAdvised(sandbox: CliSandbox, plan: string): Promise<void> {
  await sandbox.must(0, ...findCommand(plan, 'Next:'), '--yes');
  const { findings } = await assessSandbox(sandbox);
  expect(findings.filter(({ code }) => code.startsWith('METASTORE'))).toEqual([]);
}
