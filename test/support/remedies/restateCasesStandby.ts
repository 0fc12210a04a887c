import { parse } from 'yaml';
import { interruptAt } from '../obedient/interrupt.ts';
import type { RestateCase, RestateLab } from './restateLab.ts';

const WITH_STANDBY = { hasStandby: true, programs: ['s3'] } as const;
const KILL = { signal: 'SIGKILL', afterMs: 0 } as const;

/** The standby has every payment, so the bank must be complete there. */
async function loseProduction(lab: RestateLab): Promise<void> {
  await lab.killFollower();
  await lab.east.nodes('wipe');
  lab.sandbox.state = lab.west.state;
}

/** Accidents of a standby, and of a move to it. */
export const STANDBY_CASES: readonly RestateCase[] = [
  {
    ...WITH_STANDBY,
    accident: "production's follower is killed",
    codes: ['PRODUCTION_SILENT'],
    cause: async (lab) => {
      await lab.killFollower();
      await lab.awaitProblem('PRODUCTION_SILENT');
    },
    tasks: [
      [
        /^Next: if production is running, start its follower/,
        async (lab) => {
          lab.east.archive();
          await lab.west.caughtUp();
        },
      ],
    ],
  },
  {
    ...WITH_STANDBY,
    accident: 'production is lost',
    codes: ['PRODUCTION_SILENT'],
    cause: async (lab) => {
      await loseProduction(lab);
      await lab.awaitProblem('PRODUCTION_SILENT');
    },
  },
  {
    ...WITH_STANDBY,
    accident: 'a promotion is killed',
    codes: ['PROMOTION_UNFINISHED'],
    cause: async (lab) => {
      await loseProduction(lab);
      await interruptAt(['standby', 'promote', '--config', lab.west.config], 'write deployments', KILL);
    },
  },
  {
    ...WITH_STANDBY,
    accident: 'a switchover is killed after it has sealed production',
    codes: ['SWITCHOVER_UNFINISHED'],
    cause: async ({ east, west, sandbox }) => {
      const command = ['standby', 'switchover', '--production', east.config, '--config', west.config];
      await interruptAt(command, 'adopt the ends', KILL);
      sandbox.state = west.state;
    },
  },
  {
    ...WITH_STANDBY,
    accident: "the operator uses the old production's configuration after a switchover",
    codes: ['CLUSTER_REPLACED', 'ARCHIVE_MISSING'],
    cause: async (lab) => {
      await lab.west.apply('switchover', '--production', lab.east.config);
      lab.sandbox.state = lab.west.state;
      lab.config = lab.east.config;
    },
    tasks: [
      [
        /use the configuration of that cluster/,
        async (lab) => {
          lab.config = lab.west.config;
        },
      ],
    ],
  },
  {
    ...WITH_STANDBY,
    nodes: 3,
    accident: 'a node of the standby crashes',
    codes: ['STANDBY_DEGRADED'],
    cause: (lab) => lab.west.nodes('kill', 'b3'),
    tasks: [
      [
        /Start every node of the standby/,
        async ({ west }) => {
          await west.nodes('start', 'b3');
          await west.caughtUp();
        },
      ],
    ],
  },
  {
    ...WITH_STANDBY,
    accident: 'production is restored from the repository',
    codes: ['STANDBY_OUTDATED'],
    cause: async (lab) => {
      const { east } = lab;
      await lab.killFollower();
      await east.nodes('wipe');
      await east.cli.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
      east.archive();
      await lab.awaitProblem('STANDBY_OUTDATED');
    },
    tasks: [
      [
        /Empty the nodes of the standby/,
        async ({ east, west }) => {
          await west.configure({ cluster: parse(await east.cli.text('vlog-dr.yaml')).cluster });
          await west.cli.must(0, 'empty-nodes', '--set-aside', 'b1', '--apply', '--yes');
          await west.follow().until('following');
          await west.caughtUp();
        },
      ],
    ],
  },
];
