import { readFile, writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { usableAdmins } from '../../../../src/engines/restate/client/adminApi.ts';
import { urlOf } from '../../../../src/lab/sandbox/layout.ts';
import { nodeConfigPath } from '../../../../src/lab/sandbox/restate/members.ts';
import { describeWith } from '../../../support/programs.ts';
import { createSigningKey, serveSigned } from '../../../support/restate/signedService.ts';
import { awaitAlarm, type Site, upTwoSites } from '../../../support/restate/twoSites.ts';
import { eventually, isDone } from '../../../support/restate.ts';

const SECRET = 'a-secret-token';

/** Restarts the nodes with a signing key and a secret request header. */
async function useKey(site: Site, pem: string): Promise<void> {
  const file = site.cli.file('identity.pem');
  await writeFile(file, pem);
  const table = '[worker.invoker]\n';
  const lines = `request-identity-private-key-pem-file = "${file}"\nadditional-request-headers = { x-token = "${SECRET}" }\n`;
  for (const name of site.names) {
    const path = nodeConfigPath(site.cli.dir, name);
    await writeFile(path, (await readFile(path, 'utf8')).replace(lines, '').replace(table, table + lines));
  }
  await site.nodes('kill');
  await site.nodes('start');
}

async function ping({ state }: Site): Promise<string> {
  const ingress = urlOf(state.restate?.nodes[0]?.ingressPort ?? 0);
  const reply = await fetch(`${ingress}/signed/ping`, {
    method: 'POST',
    signal: AbortSignal.timeout(60_000),
  });
  return await reply.text();
}

describeWith('s3', 'a standby of a production that signs its requests', () => {
  test('takes over only when it has the same key, and production serves until then', async () => {
    const { sandbox, east, west, gate } = await upTwoSites();
    gate.isReadOnly = false;
    const archiver = east.archive();
    const follower = west.follow();
    await follower.until('following');
    await west.caughtUp();
    const { checks } = await west.ask('doctor');
    expect(checks.filter(({ state }) => state === 'failed')).toEqual([]);
    expect(checks).toContainEqual(
      expect.objectContaining({ check: expect.stringMatching(/^Standby/), state: 'ok' }),
    );

    const key = createSigningKey();
    await useKey(east, key);
    await eventually('production', () => isDone(sandbox.chains()));
    const body = JSON.stringify({ uri: await serveSigned(key) });
    await eventually('the registration', async () => {
      const [admin] = usableAdmins(await east.cluster.admins());
      const call = {
        method: 'POST',
        path: '/deployments',
        headers: { 'content-type': 'application/json' },
        body,
        timeoutMs: 10_000,
      } as const;
      return admin !== undefined && (await east.cluster.requestAdmin(admin, call)).status < 300;
    });
    await awaitAlarm(follower, 'standbyUnfit');
    await west.caughtUp('standbyUnfit');
    const switchover = () =>
      west.ask('standby', 'switchover', '--production', east.config, '--apply', '--yes');
    const { message } = (await switchover()).error;
    expect(message).toMatch(/request header x-token.*but the standby cannot/s);
    expect(
      JSON.stringify([
        message,
        await west.cluster.applicationSettings(),
        await east.cluster.applicationSettings(),
      ]),
    ).not.toContain(SECRET);

    // Restate does not reveal a key, so only a call shows that it is the wrong one.
    await useKey(west, createSigningKey());
    await west.caughtUp();
    expect((await switchover()).error.message).toContain('but the standby cannot');
    expect(await ping(east)).toBe('"pong"');

    await useKey(west, key);
    await west.caughtUp();
    await west.apply('switchover', '--production', east.config);
    await archiver.stop();
    expect(await ping(west)).toBe('"pong"');
  });
});
