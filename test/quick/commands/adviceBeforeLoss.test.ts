import { expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { nextAfterAssess } from '../../../src/commands/assess/text.ts';
import { nextAfterVerify, verifyText } from '../../../src/commands/verify/text.ts';
import { PortError } from '../../../src/core/errors.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { runCommand } from '../../support/followAdvice.ts';
import { logEndingIn } from '../../support/logletKinds.ts';
import { admit, wipe } from '../../support/repairs.ts';
import { RestoredSite } from '../../support/restoredSite.ts';

/** Only the repository has the entries of an ended segment. */
async function loseBackedUpSegment() {
  const world = await logEndingIn('native');
  await world.client().reconfigure({ servers: ['s1', 's2'] });
  await world.append('a', 'b');
  await world.client().reconfigure({ servers: ['s3', 's4'] });
  await world.backUp();
  for (const id of ['s1', 's2']) {
    wipe(world.cluster, id);
    await admit(world.ops, id);
  }
  return world;
}

test('verify leaves the advice on a loss to assess, which knows the backups', async () => {
  const { ops } = await loseBackedUpSegment();
  expect(String(nextAfterVerify(await verify(ops)))).toBe('vlog-dr assess');
  const { findings } = await assess(ops);
  expect(String(findings.find(({ code }) => code === 'SEGMENT_LOST').next)).toBe('vlog-dr restore 1');
});

test('a loss is not accepted while the backed-up entries cannot be listed', async () => {
  const { ops, archive } = await loseBackedUpSegment();
  const denying = withMethods(archive.repository, {
    async *list(prefix, range) {
      if (prefix.includes('/data/'))
        throw new PortError('denied', { subject: 'list', message: 'AccessDenied' });
      yield* archive.repository.list(prefix, range);
    },
  });
  const blind = { ...ops, archive: archive.withRepository(denying) };
  for (let { next } = await assess(blind); next.command.verb !== 'doctor'; { next } = await assess(blind)) {
    expect(next.command.args).not.toContain('--accept-loss');
    await runCommand(blind, next.command);
  }
});

test('a server that may hold every entry is asked for before the restore of the cluster', async () => {
  const site = await RestoredSite.start(3);
  await site.archive('a');
  site.lose(['s1', 's2']);
  site.world.servers.get('s3').kill();
  expect(nextAfterAssess(await assess(site.open().cluster))).toMatch(
    /^bring back s3.*lost too: `vlog-dr restore/,
  );
});

test('after a total loss, verify says that it read nothing, and leads to assess', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  const result = await verify(site.open().cluster);
  expect(verifyText(result)).toMatch(/^test: UNKNOWN.*nothing was read/);
  expect(String(nextAfterVerify(result))).toBe('vlog-dr assess');
});
