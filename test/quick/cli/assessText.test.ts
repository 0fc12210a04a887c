import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { createOutput } from '../../../src/cli/terminal/output.ts';
import { openTerminal } from '../../../src/cli/terminal/terminal.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { assessLine, assessTexts, nextAfterAssess } from '../../../src/commands/assess/text.ts';
import { planRepair, repairText } from '../../../src/commands/repair/native/plan.ts';
import { nextAfterVerify, verifyText } from '../../../src/commands/verify/text.ts';
import { PortError } from '../../../src/core/errors.ts';
import { withNext } from '../../../src/core/text.ts';
import { observeCluster } from '../../../src/engines/native/observe/clusterState.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import type { MetaStore } from '../../../src/log/metaStore.ts';
import { printedAssessment } from '../../support/assessment.ts';
import { payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

async function grown(segments: number, servers = 5) {
  const cluster = await TestCluster.start({ servers });
  const client = cluster.client();
  for (let segment = 0; segment < segments; segment += 1) {
    if (segment > 0) await client.reconfigure();
    await client.append(payloads('a', 'b'));
  }
  return { cluster, ops: operationsOn(cluster) };
}

it('reports a healthy cluster and abridges a long chain', async () => {
  const { ops } = await grown(9);
  expect(printedAssessment(await assess(ops))).toMatchInlineSnapshot(`
    "test: OK. Log 1 takes appends, and positions 0 to 18 can be read.

    MetaStore   OK    memory, generation 1
    LogServers  OK    s1, s2, s3, s4, s5
    Backup      none
    Total loss  INFO  would cost every entry (18 now): none is backed up

    Log 1: OK, takes appends; tail 18; version 9
      position     0      2      4     6      8      10     12    14     16     18
      segment      |0-----|1-----|2----|3-----|4-----|5-----|6----|7-----|8-------->
      s1           #######       ######       #######       ######       ###########
      s2           #######       ######       #######       ######       ###########
      s3           #################################################################
      s4                  #######      #######       #######      #######
      s5                  #######      #######       #######      #######
                   # copy
      0    OK    sealed, 0 to 2, durability all; on s1, s2, s3
      …  7 sealed segments, all complete
      8    OK    active, from 16, durability all; on s3, s1, s2
      The last segment becomes unsealable if 3 more servers fail.
      Nothing is lost.
      If the MetaStore were lost now: the reachable servers prove its chain.

      INFO     BACKUP_MISSING: No repository is configured: if the MetaStore is
               lost, the chains must be proven from the loglets alone.

    Next: nothing to do."
  `);
  expect(assessLine(await assess(ops))).toMatch(/^\d\d:\d\d:\d\d OK test 1@18$/);
});

it('lists the worst finding first and the next command last when the MetaStore is lost and a server is down', async () => {
  const { cluster, ops } = await grown(3);
  cluster.metaStore.lose();
  cluster.server('s2').kill();
  const text = printedAssessment(await assess(ops));
  expect(text).toMatchInlineSnapshot(`
    "test: CRITICAL. Log 1 takes no appends, but positions 0 to 4 can be read.
    Unreachable servers may hold more entries. Only running clients can use the
    logs, because new clients cannot find them.
      CRITICAL METASTORE_LOST: The register of log 1 is empty, but 3 segments of the
               log exist. Its chain can be rebuilt (verdict: unproven). The servers
               that answer may not hold all of its entries. Do not create the log
               again.
      CRITICAL LOG_NOT_WRITABLE: Log 1 takes no appends: without s2 its last loglet
               has no commit quorum. It can be sealed, and the log can continue in a
               new loglet.
      WARN     SERVER_UNREACHABLE: s2 does not answer (s2 inventory: the server is
               down). It has copies of 2 segments; it serves the last loglet of log
               1.
      WARN     SEGMENT_UNDER_REPLICATED: Segment 0 of log 1 has fewer complete
               copies than it should.
      WARN     LOGS_MAY_BE_MISSING: Whole logs may be missing from this report, if
               they were stored only on s2. The MetaStore cannot rule that out now.
               Compare the logs in this report with those that your applications
               use.

    MetaStore   LOST  memory, generation 1; it has no chain of log 1
    LogServers  OK    s1, s3, s4, s5
                WARN  unreachable: s2
    Backup      none

    Log 1: takes no appends (members missing); tail 4 to 6; possibly version 3
      The MetaStore has no chain of this log. Servers and backups show this one:
      position     0                              2                             4+
      segment      |0-----------------------------|1----------------------------|2-|
      s1           ###############################                              ####
      s2           ...............................                              ....
      s3           #################################################################
      s4                                          ##############################
      s5                                          ##############################
      missing                                                                   ????
                   # copy   . copy not available   ? unknown
      0    WARN  sealed, 0 to 2, durability all; s2 unreachable
      1    OK    sealed, 2 to 4, durability all; on s5, s3, s4
      2    WARN  active, from 4, durability all; s2 unreachable
      The last segment becomes unsealable if 2 more servers fail.
      UNKNOWN to the reachable servers: from 4 on
      Kept, although possibly never acknowledged: 4 to 6
      WARN A rebuild now: unproven. A successor of segment 2 could exist on servers
           that were unable to rule it out: s2 (unreachable).

      INFO     BACKUP_MISSING: No repository is configured: if the MetaStore is
               lost, the chains must be proven from the loglets alone.

    Next: \`vlog-dr rebuild-metastore --from-loglets\` (playbook metastore-lost)"
  `);
  expect(text.split('\n').filter((line) => line.length > 80)).toEqual([]);
});

it('fits the report to the terminal, keeping the first sentence and the next command', async () => {
  const { cluster, ops } = await grown(3);
  cluster.metaStore.lose();
  for (const name of ['s2', 's4']) cluster.server(name).kill();
  const assessment = await assess(ops);
  const shown = (rows: number, detail = {}) => {
    const stdout = Object.assign(new PassThrough(), { isTTY: true, columns: 80, rows });
    const out = createOutput(stdout, openTerminal(stdout, { NO_COLOR: '1' }), {
      isJson: false,
      isVerbose: false,
    });
    out.result(assessment, () => assessTexts(assessment, detail), nextAfterAssess(assessment));
    return String(stdout.read()).trimEnd().split('\n');
  };
  for (const rows of [16, 20, 24, 30]) {
    const lines = shown(rows);
    // The shell prompt takes the last row.
    expect(lines.length).toBeLessThan(rows);
    expect(lines[0]).toContain('test: CRITICAL.');
    expect(lines.join('\n')).toMatch(
      /For the full report: `vlog-dr assess --verbose`\nNext: `vlog-dr [^`]+`/,
    );
  }
  expect(shown(24, { isVerbose: true }).length).toBeGreaterThan(30);
  expect(shown(100).join('\n')).toContain('Log 1: takes no appends');
});

it('points out that an unreachable MetaStore might just be stopped', async () => {
  const { ops } = await grown(1);
  const silent = () => Promise.reject(new PortError('unavailable', { subject: 'list', message: 'refused' }));
  const { description } = ops.metaStore;
  const metaStore: MetaStore = {
    ...ops.metaStore,
    description,
    list: silent,
    get: silent,
    getRestore: silent,
    health: silent,
  };
  const text = printedAssessment(await assess({ ...ops, metaStore }));
  expect(text).toMatch(/METASTORE_UNREACHABLE: [^.]+\.\s+If\s+it\s+is\s+only\s+stopped/);
  expect(text).toMatch(/^MetaStore {3}CRITICAL {2}memory, generation 1, does not answer$/m);
});

it('reports how much verify read, the damage it found and the repair plan', async () => {
  const { cluster, ops } = await grown(2);
  const [segment] = (await cluster.client().chain()).segments;
  const [member] = segment?.nodeset ?? [];
  if (segment === undefined || member === undefined) throw new Error('no segment');
  cluster.server(member.serverId).disk.damage(segment.logletId, 1n);
  const verified = await verify(ops);
  expect(withNext(verifyText(verified), nextAfterVerify(verified))).toMatchInlineSnapshot(`
    "test: ATTENTION, no loss was found, but action is needed
    Read 11 entries (11 B) of 6 copies: 4 positions of 2 segments in 1 log.
    Compared: 6 descriptors, 0 snapshots.
      WARN DAMAGED: s1 holds damaged entries of segment 0 of log 1: position 1. They
           are not served. (positions 1 to 2)

    Next: \`vlog-dr repair\`"
  `);
  const plan = planRepair({
    cluster: { id: ops.clusterId, name: ops.name },
    observed: await observeCluster(ops),
  });
  expect(repairText(plan).replace(plan.planId.slice(0, 12), 'PLAN')).toMatchInlineSnapshot(`
    "Plan PLAN for test: repair 1 segment

    What will be done:
      1. Replace 1 damaged entry in segment 0 of log 1 on s1, from s2, s3."
  `);
});

it('asks for unreachable servers to be brought back, and suggests a repair in the meantime', async () => {
  const { cluster, ops } = await grown(4, 7);
  for (const name of ['s1', 's2', 's3']) cluster.server(name).kill();
  await cluster.client().reconfigure();
  const { findings } = await assess(ops);
  expect(findings.map(({ code }) => code)).toContain('SEGMENT_UNREADABLE');
  expect(printedAssessment(await assess(ops))).toMatch(
    /Next: bring back the servers named above\. Meanwhile: `vlog-dr repair --replace /,
  );
});

it('verify does not claim that nothing is lost while entries are on no reachable server', async () => {
  const { cluster, ops } = await grown(4, 7);
  for (const name of ['s1', 's2', 's3']) cluster.server(name).kill();
  expect(verifyText(await verify(ops))).toMatch(
    /^test: ATTENTION, some entries are on no reachable server$/m,
  );
});

it('suggests retire in case an unreachable server is permanently gone', async () => {
  const { cluster, ops } = await grown(1);
  const { nodeset = [] } = (await cluster.client().chain()).segments[0] ?? {};
  const spare = [...ops.logServers.keys()].find((id) => !nodeset.some(({ serverId }) => serverId === id));
  cluster.server(spare ?? '').kill();
  expect(printedAssessment(await assess(ops))).toMatch(
    new RegExp(`Next: bring back .* If ${spare} is permanently lost, run \`vlog-dr retire ${spare}\`\\.$`),
  );
});
