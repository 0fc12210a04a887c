import { type AnyPlan, loadKind } from '../../src/commands/shared/savedPlans.ts';
import { DrError } from '../../src/core/errors.ts';
import type { Assessment } from '../../src/core/findings/assessment.ts';
import { groupByCause } from '../../src/core/findings/causes.ts';
import { logId } from '../../src/core/ids.ts';
import type { Context, Planned, PlaybookOptions, Runner } from '../../src/guide/context.ts';
import type { Playbook } from '../../src/guide/format.ts';
import { type PlaybookEvent, Progress } from '../../src/guide/progress.ts';
import { type Ended, walk } from '../../src/guide/session.ts';
import { findRequirements } from '../../src/plans/requirements.ts';
import type { GuidedReply } from '../../src/system/ports.ts';

/** Returns an assessment of one log on three servers, with these findings. */
export function seen(
  findings: readonly string[],
  { kind = 'file', engine = 'native' }: { kind?: string; engine?: 'native' | 'restate' } = {},
): Assessment {
  const servers = ['s1', 's2', 's3'];
  const found = findings.map((code) => ({
    severity: 'critical' as const,
    code,
    message: `${code}.`,
    playbook: null,
    next: null,
    logId: logId('1'),
  }));
  const backup = { lastVersion: null, behind: null, ageSeconds: null };
  return {
    cluster: { id: 'c', name: 'prod', engine, generation: null },
    takenAt: 0,
    verdict: findings.length > 0 ? 'attention' : 'ok',
    metaStore: { kind, health: 'ok', members: [], problem: null },
    logServers: servers.map((id) => ({ id, state: 'ok', location: 'r/z/1', generation: null })),
    logs: [
      {
        logId: logId('1'),
        chainFrom: 'register',
        version: 1,
        trimPoint: 0n,
        backup,
        data: null,
        tail: 9n,
        tailKind: 'acknowledged',
        tailIfSealed: null,
        sequencer: 's1',
        writable: true,
        taking: 'appends',
        unsealableAfterLossOf: { servers: [], zones: [] },
        loss: { lost: [], possiblyLost: [], unknownOutcomeResolved: [] },
        ifMetaStoreLost: { verdict: 'proven', problems: [], wouldSettle: [] },
        segments: [
          {
            index: 0,
            logletId: '0',
            start: 0n,
            end: null,
            state: 'active',
            durability: 'majority',
            nodeset: servers,
            responders: servers,
            sealable: true,
            lossesUntilUnsealable: 2,
            underReplicated: false,
            missing: [],
          },
        ],
      },
    ],
    backup,
    findings: found,
    causes: groupByCause(found),
    next: null,
  };
}

/** A fake cluster on which commands have no effect. It only records what was planned, applied and printed. */
export class ScriptedHands {
  sight: Assessment;
  /** Answers the prompts. If it is undefined, the runner is not interactive. */
  person: ((message: string) => GuidedReply) | undefined;
  readonly planned: Planned[] = [];
  readonly applied: string[] = [];
  readonly ran: string[] = [];
  said = '';
  /** The current meaning of each relative time. */
  readonly absoluteTimes = new Map<string, string>();
  /** Commands whose plans have nothing to do. */
  readonly idle: string[] = [];
  /** Fields that override the defaults in the next plans. */
  readonly plans: object[] = [];
  /** Called instead of running a plan. */
  onApply: (planId: string) => void = () => undefined;

  constructor(sight: Assessment) {
    this.sight = sight;
  }

  runner(): Runner {
    const { person } = this;
    const refuse = () => Promise.reject(new Error('only guided questions are asked'));
    return {
      prompter: {
        interactive: person !== undefined,
        guided: async ({ message }) => person?.(message) ?? { kind: 'stop' },
        typed: refuse,
        text: refuse,
        confirm: refuse,
      },
      say: (text) => {
        this.said += `${text}\n`;
      },
      observe: async () => this.sight,
      toAbsoluteTime: async (text) => this.absoluteTimes.get(text) ?? text,
      findFile: async (name) => ({ path: `/home/ops/${name}`, exists: false }),
      inspectDownMembers: async () => [],
      pause: async () => undefined,
      plans: (command) =>
        /^(rebuild|repair|fence|reconfigure|seal|retire|restore|admit|force)/.test(command[0] ?? ''),
      commandLine: (command) => command.join(' '),
      run: async (command) => {
        this.ran.push(command.join(' '));
        return { exit: 0, text: '' };
      },
      plan: async (command) => this.#plan(command),
      savedPlan: async (file) => this.planned.find((one) => one.file === file),
      apply: async (file, confirm) => {
        const { plan, text } = this.planned.find((one) => one.file === file) as Planned;
        if (this.idle.includes(text)) return { exit: 0, text: '' };
        await confirm({ message: 'Apply?', word: 'prod' });
        this.onApply(plan.planId);
        this.applied.push(plan.planId);
        return { exit: 0, text: '', runId: `run of ${plan.planId}` };
      },
      findRun: async () => undefined,
      resume: refuse,
    };
  }

  /**
   * Returns the same kind of plan for every command, because the playbook engine only checks whether a plan
   * may be applied.
   */
  async #plan(command: readonly string[]): Promise<Planned> {
    const planId = `plan ${this.planned.length + 1}`;
    const usual = { kind: 'fence', decision: 'apply', planId, needs: [], given: [] };
    const plan = { ...usual, ...this.plans.shift() } as unknown as AnyPlan;
    const made = {
      plan,
      requirements: findRequirements(await loadKind(plan), plan),
      file: `${planId}.json`,
      text: command.join(' '),
    };
    this.planned.push(made);
    return made;
  }
}

const USUAL: PlaybookOptions = { yes: true, dryRun: false };

/** Runs a playbook as one process would, resuming after the events that earlier processes recorded. */
export async function walked(
  { playbook, runner, events }: { playbook: Playbook; runner: Runner; events: PlaybookEvent[] },
  options: Partial<PlaybookOptions> = {},
): Promise<Ended> {
  const progress = new Progress(playbook, events);
  const record: Context['record'] = async (_, make) => {
    const event = await make();
    events.push(event);
    progress.add(event);
    return event;
  };
  return await walk({
    runner,
    playbook,
    playbooks: [playbook],
    options: { ...USUAL, ...options },
    progress,
    record,
  });
}

export function outOfDate(): never {
  throw new DrError('E_PLAN_OUT_OF_DATE', { message: 'The cluster has changed.' });
}
