import { expect } from 'vitest';
import { BEHIND_MS } from '../../../src/core/restate/standby/standbyHealth.ts';
import { waitAtMost } from '../../../src/system/hedge.ts';
import { pollUntil } from '../../../src/system/retry.ts';
import { realClock } from '../realClock.ts';
import type { DataFollowerProcess } from '../restate/dataFollower.ts';
import { type Site, upTwoSites } from '../restate/twoSites.ts';
import { eventually } from '../restate.ts';
import { drawInterruption, interruptAt, listPlannedSteps } from './interrupt.ts';
import { obey, type Workplace } from './operator.ts';
import type { SweepTrial } from './scenario.ts';

export const MISHAPS = {
  switchover: ['kill', 'Ctrl-C', 'stalled repository', 'loss of the machine'],
  promote: ['kill', 'Ctrl-C', 'stalled repository', 'return of production'],
  abandon: ['kill', 'Ctrl-C', 'stalled repository'],
} as const;

export interface Trial extends SweepTrial {
  readonly move: keyof typeof MISHAPS;
  /** The site whose configuration the operator has at hand. */
  readonly startsAt: 'east' | 'west';
}

/** The number of nodes at each site. */
const NODES = Number(process.env.OBEY_NODES ?? 1);
const ANSWER_MS = 4_000;
const ARCHIVING = { forMs: 40_000, everyMs: 500 };

class TwoSiteWorkplace implements Workplace {
  readonly archivers = new Map<Site, DataFollowerProcess>();
  serving: Site | undefined;
  readonly #east: Site;
  readonly #west: Site;

  constructor(east: Site, west: Site) {
    this.#east = east;
    this.#west = west;
  }

  startService(args: readonly string[]): void {
    const site = args.includes(this.#east.config) ? this.#east : this.#west;
    expect(args).toEqual(['backup', '--follow', '--config', site.config]);
    if (!this.archivers.get(site)?.isRunning) this.archivers.set(site, site.archive());
  }

  async doManualWork(screen: string): Promise<void> {
    if (!/stop the old nodes|keep the old nodes stopped/i.test(screen.replace(/\s+/g, ' '))) return;
    await Promise.all([this.#east.nodes('kill'), this.archivers.get(this.#east)?.stop('SIGKILL')]);
  }

  async findDisorder(): Promise<string | undefined> {
    const sites = [this.#east, this.#west];
    const answers = await Promise.all(sites.map(serves));
    const [site, other] = sites.filter((_, index) => answers[index]);
    if (site === undefined || other !== undefined)
      return `${site ? 'both clusters serve' : 'no cluster serves'}.`;
    this.serving = site;
    const since = Date.now();
    if (!this.archivers.get(site)?.isRunning) {
      const { stdout } = await site.cli.run(['assess']);
      expect(stdout, 'nothing archives the serving cluster').not.toMatch(/^Backup +OK|: OK\./m);
      return 'the serving cluster has no follower.';
    }
    const isArchived = async (): Promise<boolean> =>
      (await site.ask('assess')).archive?.restorable.at(-1)?.until >= since;
    if (!(await pollUntil(realClock, ARCHIVING, isArchived))) return 'the serving cluster is not archived.';
    const { findings } = await this.#west.ask('assess');
    const unfinished = findings.find(({ code }: { code: string }) => code.endsWith('_UNFINISHED'));
    // Production's own findings need not mention a move that has not affected it.
    return site === this.#west ? unfinished?.message : undefined;
  }
}

export async function serves({ cluster, state }: Pick<Site, 'cluster' | 'state'>): Promise<boolean> {
  const calls = Promise.all(state.logs.map((log) => cluster.answers(Number(log))));
  const answers = await waitAtMost(realClock, ANSWER_MS, calls);
  return answers?.every((answer) => answer.state === 'yes') === true;
}

/** The loss that the screens stated last. */
function findStatedLoss(screens: readonly string[]): { at: number; newestAt: number } | undefined {
  const [, time] =
    [...screens.join('\n').matchAll(/Loss: the work that production did after (\S+Z)/g)].at(-1) ?? [];
  return time === undefined ? undefined : { at: Date.parse(time), newestAt: Infinity };
}

/**
 * Interrupts a move of the bank from the east to the west, and lets an obedient operator deal with it. Returns
 * the site that serves in the end, and the screens.
 */
export async function runTrial(
  trial: Trial,
): Promise<{ serving: 'east' | 'west'; screens: string[]; west: Site }> {
  const { sandbox, east, west, gate } = await upTwoSites(NODES);
  gate.isReadOnly = false;
  await east.configure({ standby: west.config });
  const workplace = new TwoSiteWorkplace(east, west);
  workplace.archivers.set(east, east.archive());
  const replicator = west.follow();
  await replicator.until('following');
  await sandbox.startJobs();
  await west.caughtUp();
  await sandbox.until(sandbox.startLoad(), 20);

  const isFailover = trial.move !== 'switchover';
  if (isFailover) {
    await Promise.all([workplace.archivers.get(east)?.stop('SIGKILL'), east.nodes('kill')]);
    await sandbox.stopLoad();
  }
  const until = Date.now();
  const bringBack = async (): Promise<void> => {
    await east.nodes('start');
    workplace.archivers.set(east, east.archive());
    await eventually('the return of production', () => serves(east));
  };
  if (trial.move === 'abandon') {
    const promote = ['standby', 'promote', '--config', west.config];
    await interruptAt(promote, 'write deployments', { signal: 'SIGKILL', afterMs: 0 });
    await bringBack();
  }
  const flags = isFailover ? [] : ['--production', east.config];
  const command = ['standby', trial.move, ...flags, '--config', west.config];
  // The flag only spares this plan the search for signs of life.
  const fenced = trial.move === 'promote' ? ['--production-fenced'] : [];
  const step = trial.chooseStep(await listPlannedSteps([...command, ...fenced]));
  const screen = await interruptAt(command, step, drawInterruption(gate, trial));
  if (trial.mishap === 'return of production') await bringBack();
  if (trial.mishap === 'loss of the machine') {
    // The replicator dies with the command, and the operator returns only after the standby has fallen behind.
    await replicator.stop('SIGKILL');
    await realClock.sleep(BEHIND_MS + 10_000);
  }

  const screens = await obey(workplace, { east, west }[trial.startsAt].config, screen);
  if (process.env.OBEY_VERBOSE) console.info(`interrupted in "${step}"\n${screens.join('\n')}`);
  expect(screens.join('\n')).not.toMatch(/METASTORE_LOST|rebuild-metastore/);
  const hasMoved = workplace.serving === west;
  if (hasMoved) sandbox.state = west.state;
  const loss = hasMoved && isFailover ? (findStatedLoss(screens) ?? (await readLoss(west))) : undefined;
  await sandbox.check(loss && { restorePoint: { ...loss, until } });
  return { serving: hasMoved ? 'west' : 'east', screens, west };
}

/** A killed run has shown its loss on a screen that is gone, but `runs show` repeats the plan. */
async function readLoss(site: Site): Promise<ReturnType<typeof findStatedLoss>> {
  const { runs } = await site.ask('runs', 'list');
  return findStatedLoss([(await site.cli.run(['runs', 'show', runs.at(-1).runId])).stdout]);
}
