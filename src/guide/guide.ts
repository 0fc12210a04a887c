import type { Command } from '../cli/app.ts';
import type { Options } from '../cli/options.ts';
import { chooseExit } from '../commands/assess/command.ts';
import { withUnfinishedRun } from '../commands/assess/unfinishedRun.ts';
import type { App } from '../commands/shared/app.ts';
import type { AnyConfig } from '../config/config.ts';
import { nextCommand, shellText } from '../core/commandLine.ts';
import { EXIT, type ExitCode } from '../core/errorCatalogue.ts';
import { ignoreDrError, refusal } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { groupByCause } from '../core/findings/causes.ts';
import { needsNewStart } from '../core/findings/native/checks/clusterLost.ts';
import { adviseOnSilentNodes } from '../core/findings/restate/silentNodes.ts';
import { capital, inflect, listOf, momentText, plural } from '../core/text.ts';
import type { Choice } from '../system/ports.ts';
import { adviseBeforePlaybook, adviseWithoutPlaybook, blocksPlaybooks } from './advice.ts';
import { comesBefore, fitting, NO_ANSWERS, reasonsFor } from './choose.ts';
import { type CliRunner, createRunner } from './commandRunner.ts';
import { holds } from './conditions.ts';
import { madeNoProgress } from './earlierRuns.ts';
import type { Playbook } from './format.ts';
import { loadPlaybooks } from './library.ts';
import { Progress } from './progress.ts';
import type { Guidance } from './results.ts';
import { eventsIn, loadRun, runCommand } from './session.ts';
import { findStandbyConfig } from './standby.ts';
import { continuePlaybook, startPlaybook } from './start.ts';
import { withPlainCauses } from './states.ts';
import { summarize } from './summary.ts';
import { paragraph, playbookText } from './text.ts';

interface Guide {
  readonly app: App;
  readonly options: Options<'playbook run'>;
  readonly runner: CliRunner;
  readonly playbooks: readonly Playbook[];
}

/**
 * `guide`: assesses the cluster, says in one sentence what is wrong and what still works, asks at most three
 * questions, and runs the playbook that fits. If it cannot prompt, it only prints its proposal.
 */
export const guideCommand: Command<App, 'guide'> = async (app, _, given) => {
  const options = given.forCommand('playbook run');
  const playbooks = (await loadPlaybooks(app, options)).map((one) => one.playbook);
  const guide: Guide = { app, options, runner: createRunner(app, options), playbooks };
  const stage = app.reporter.stage('assessing the cluster');
  const config = await app.anyConfig();
  const assessment = await withUnfinishedRun(await guide.runner.observe(), app.runs(config));
  const inService = assessment.logServers.filter(({ state }) => state !== 'retired');
  const answering = inService.filter(({ state }) => state !== 'unreachable');
  stage.done(
    `${answering.length} of ${plural(inService.length, 'server')} ${inflect(answering.length, 'answers', 'answer')}`,
  );
  const standby = await findStandbyConfig(app, config, assessment);
  if (standby !== undefined) return await offerPromotion(guide, assessment, standby);
  const guidance = await guidanceFor(guide, assessment);
  const warning = guidance.proposals.length > 0 ? adviseBeforePlaybook(playbooks, assessment) : undefined;
  if (!app.prompter.interactive || app.flags.json) {
    app.out.result(guidance, () => guidanceText(guidance, assessment, config, warning));
    return chooseExit(assessment);
  }
  guide.runner.say(situationText(guidance));
  if (assessment.verdict === 'unreachable')
    throw refusal('E_UNREACHABLE', {
      message: `No part of ${config.cluster.name} is reachable, so no playbook can be proposed.`,
      hint: whereNothingAnswers(config, assessment),
    });
  const [unfinished] = guidance.open;
  if (unfinished && (await isNext(guide, assessment, guidance)) && (await askToResume(guide, unfinished)))
    return continuePlaybook(app, options, { ...guide, runId: unfinished.runId });
  if (assessment.verdict === 'ok') return offerPractice(guide, assessment, guidance);
  const { proposals, next } = guidance;
  if (warning !== undefined) guide.runner.say(warning);
  if (proposals.length > 0) return proposed(guide, assessment, guidance, await choose(guide, guidance));
  app.out.result({ proposals, next }, () => adviseWithoutPlaybook(assessment));
  return chooseExit(assessment);
};

/**
 * A promotion is faster than any restore. It runs with the standby's configuration, so it is not an ordinary
 * proposal.
 */
async function offerPromotion(guide: Guide, assessment: Assessment, file: string): Promise<ExitCode> {
  const next = nextCommand('playbook run', 'restate-failover', '--config', file);
  const usual = await guidanceFor(guide, assessment);
  const situation = {
    ...usual.situation,
    works: 'Its warm standby answers, and can be promoted in its place.',
  };
  const guidance = { ...usual, situation, next };
  guide.app.out.result(guidance, () => situationText(guidance).trim(), next);
  return chooseExit(assessment);
}

/** An unfinished run is offered first, unless something worse has happened since. */
async function isNext(
  { app, runner, playbooks }: Guide,
  assessment: Assessment,
  { open, proposals }: Guidance,
): Promise<boolean> {
  const [run] = open;
  const old = playbooks.find(({ id }) => run?.command === runCommand(id));
  const worst = playbooks.find(({ id }) => id === proposals[0]?.playbook);
  if (run === undefined || old === undefined || worst === undefined) return true;
  // The final checks of a run keep failing for as long as another critical problem remains.
  const isCritical =
    worst !== old && reasonsFor(worst, assessment).some(({ severity }) => severity === 'critical');
  const mustWait =
    comesBefore(worst, old, assessment) || (isCritical && (await isPastRecovery(app, run.runId)));
  if (!mustWait) return true;
  runner.say(
    `\`${run.command}\` was not finished. To resume it later, run \`vlog-dr playbook resume ${run.runId}\`\n`,
  );
  return false;
}

async function isPastRecovery(app: App, runId: string): Promise<boolean> {
  const open = await ignoreDrError(async () => {
    const { planJson, records } = await app.playbookRuns(await app.anyConfig()).show(runId);
    const { playbook } = loadRun(runId, planJson);
    const progress = new Progress(playbook, eventsIn(records));
    return playbook.steps.find(({ id }) => !progress.isFinished(id));
  });
  return open?.phase === 'reconstitution';
}

async function guidanceFor({ app, playbooks }: Guide, assessment: Assessment): Promise<Guidance> {
  const { verdict } = assessment;
  // A planned playbook is proposed only if it is meant for a current finding, and that finding recommends it.
  const isAskedFor = (one: Playbook) =>
    reasonsFor(one, assessment).some(({ playbook }) => playbook === one.id);
  const fit = blocksPlaybooks(assessment) ? [] : fitting(playbooks, assessment);
  const isSpent = await Promise.all(fit.map((one) => madeNoProgress(app, one, assessment)));
  const proposals = fit
    .filter((_, index) => !isSpent[index])
    .filter(
      (one) => assessment.cluster.engine === 'restate' || !reasonsFor(one, assessment).some(needsNewStart),
    )
    .filter((one) => (one.severity !== 'planned' || isAskedFor(one)) && verdict !== 'unreachable')
    .map((playbook) => {
      const { id, title, severity, minutes } = playbook;
      const because = groupByCause(reasonsFor(playbook, assessment)).map(
        ({ code, message }) => `${code}: ${message}`,
      );
      return { playbook: id, title, severity, minutes, because };
    });
  const { id, name } = assessment.cluster;
  const runs = await app.playbookRuns(await app.anyConfig()).list();
  return {
    cluster: { id, name },
    verdict,
    situation: summarize(assessment),
    proposals,
    next: assessment.next?.command ?? null,
    practice: assessment.cluster.engine === 'native' ? 'lost-metastore' : 'restate-lost-metadata',
    // Newest first. A failed run can be resumed just like an interrupted one.
    open: runs
      .filter(({ state }) => state === 'interrupted' || state === 'killed' || state === 'failed')
      .map(({ runId, command, startedAt }) => ({ runId, command, startedAt }))
      .reverse(),
  };
}

async function askToResume(guide: Guide, { command, startedAt }: Guidance['open'][number]): Promise<boolean> {
  const answer = await ask(guide, {
    message: `\`${command}\` of ${momentText(startedAt)} was not finished. Resume it?`,
    choices: [
      {
        value: 'go-on',
        title: 'Yes, at the same step',
        consequence: 'Completed steps are not repeated, and your answers are kept.',
      },
      {
        value: 'new',
        title: 'No, assess the cluster again',
        consequence: 'The run stays open, and none of its steps is undone.',
      },
    ],
    explanation:
      'A playbook that was stopped or killed can resume at the same step. ' +
      'If the situation has changed since then, it refuses that step, and you can start a new run.',
  });
  return answer === 'go-on';
}

/** Asks which playbook to run if several fit. The most urgent one is offered first, and a single critical one needs no choice. */
async function choose(guide: Guide, { proposals }: Guidance): Promise<string> {
  const [first, ...others] = proposals;
  const isClear = others.every(({ severity }) => first?.severity === 'critical' && severity !== 'critical');
  if (first !== undefined && isClear) return first.playbook;
  return ask(guide, {
    message: `${proposals.length} playbooks fit. Which one first?`,
    choices: proposals.map(({ playbook, title, because }, index) => ({
      value: playbook,
      title: index === 0 ? `${title} (recommended)` : title,
      consequence: because[0] ?? '',
    })),
    explanation:
      'The most urgent playbook is listed first: restoring the chain or appends comes before ' +
      'restoring copies. When it has finished, run the guide again for the next one.',
  });
}

/** Shows the reasons for the proposed playbook, and begins it. */
async function proposed(
  guide: Guide,
  assessment: Assessment,
  { proposals }: Guidance,
  id: string,
): Promise<ExitCode> {
  const { app, options, runner, playbooks } = guide;
  const proposal = proposals.find((one) => one.playbook === id);
  const playbook = playbooks.find((one) => one.id === id);
  if (proposal === undefined || playbook === undefined) throw new Error(`playbook ${id} was not proposed`);
  // The playbook's own first question comes before it does anything.
  const [first] = playbook.steps;
  const asksFirst = first?.do === 'decide' && holds(first.when ?? {}, { assessment, ...NO_ANSWERS });
  // The states that such a question shows, and the summary above it, already give the reasons.
  const isBrief = asksFirst && first.show !== undefined && !app.out.isVerbose;
  runner.say(isBrief ? `Proposed: ${proposal.title}` : proposalText(proposal));
  const start = (chosen: Guide['options']) =>
    startPlaybook(app, chosen, { runner, playbooks, playbook, isProposed: true });
  if (asksFirst) return await start(options);
  for (;;) {
    const answer = await ask(guide, {
      message: 'Begin?',
      choices: [
        {
          value: 'run',
          title: 'Begin',
          consequence:
            'Guides you through the playbook. ' +
            'Nothing is changed until you have seen a plan and typed the name of the cluster.',
        },
        { value: 'read', title: 'Read all of it first', consequence: 'Prints every step, then asks again.' },
        {
          value: 'dry-run',
          title: 'Only plan',
          consequence: 'Shows the plan of each step. Nothing is changed.',
        },
      ],
      explanation: `${playbook.symptom.trim()}\n\n${playbook.now.trim()}`,
    });
    const chosen = answer === 'dry-run' ? options.with({ dryRun: true }) : options;
    if (answer !== 'read') return await start(chosen);
    runner.say(playbookText(playbook));
  }
}

/** Offers a drill or a planned playbook, because a healthy cluster is the best time to practise. */
async function offerPractice(
  guide: Guide,
  assessment: Assessment,
  { practice }: Guidance,
): Promise<ExitCode> {
  const { app, options, runner, playbooks } = guide;
  const planned = fitting(playbooks, assessment).filter(({ severity }) => severity === 'planned');
  const answer = await ask(guide, {
    message: 'What now?',
    choices: [
      { value: 'nothing', title: 'Nothing', consequence: 'Good.' },
      {
        value: 'drill',
        title: 'Run a drill on a temporary cluster',
        consequence:
          'Starts a separate cluster on this machine, destroys its MetaStore under load, ' +
          'and recovers it. This takes about a minute, and does not touch your cluster.',
      },
      ...planned.map(({ id, title, symptom }) => ({ value: id, title, consequence: symptom })),
    ],
    explanation:
      'Nothing needs to be done. A drill shows whether you can run a recovery from this machine, ' +
      'and how long it takes.',
  });
  if (answer === 'drill') return runner.pass(['drill', 'run', practice]);
  const playbook = planned.find(({ id }) => id === answer);
  return playbook === undefined ? EXIT.done : startPlaybook(app, options, { runner, playbooks, playbook });
}

async function ask(
  { runner }: Guide,
  question: { message: string; choices: readonly Choice[]; explanation: string },
): Promise<string> {
  const initial = question.choices[0]?.value ?? '';
  const flag = '`vlog-dr playbook run ID`';
  const reply = await runner.ask({ ...question, kind: 'choose', initial, canGoBack: false, flag });
  if (reply.kind === 'answer' && typeof reply.value === 'string') return reply.value;
  throw refusal('E_INTERRUPTED', {
    message: 'The guide was stopped.',
    hint: 'Run `vlog-dr guide` to start again.',
  });
}

function whereNothingAnswers({ driver, repository }: AnyConfig, { metaStore }: Assessment): string {
  const check =
    driver === 'restate'
      ? capital(adviseOnSilentNodes(metaStore.kind))
      : 'Check the network and the addresses: `vlog-dr doctor`.';
  // Without a repository there are no restore points.
  if (repository === undefined) return `${check} Keep every disk: no repository is configured.`;
  const lost =
    driver === 'restate'
      ? '`vlog-dr playbook run restate-cluster-lost` restores it from copies of the nodes’ volumes, ' +
        'and `vlog-dr playbook run restate-point-in-time` from the repository alone.'
      : '`vlog-dr restore-point list` shows the restore points. ' +
        'Start empty servers and an empty MetaStore, and run the guide again.';
  return `${check} If everything is lost, ${lost}`;
}

type Proposal = Guidance['proposals'][number];

/** The first text that the operator reads: what is wrong, what still works, and what not to do. */
function situationText({ situation, cluster }: Pick<Guidance, 'situation' | 'cluster'>): string {
  const { wrong, works, doNot } = situation;
  const sentence = listOf(wrong, works, doNot).join(' ');
  return ['', ...paragraph(sentence, `${cluster.name}: `), ''].join('\n');
}

function proposalText({ playbook, title, because }: Proposal): string {
  return listOf(
    `Proposed: ${title} (playbook ${playbook})`,
    ...because.slice(0, 4).flatMap((reason) => paragraph(withPlainCauses(reason), '  - ')),
    because.length > 4 && `  - and ${because.length - 4} more: \`vlog-dr assess\``,
    '',
  ).join('\n');
}

/** The complete guidance as one text, for when the tool cannot prompt. */
function guidanceText(
  guidance: Guidance,
  assessment: Assessment,
  config: AnyConfig,
  warning?: string,
): string {
  const { proposals, open } = guidance;
  const [first, ...others] = proposals;
  return listOf(
    situationText(guidance).trim(),
    '',
    warning,
    first === undefined ? withoutProposal(guidance, assessment, config) : proposalText(first).trimEnd(),
    first !== undefined && `Next: \`vlog-dr playbook run ${shellText([first.playbook])}\``,
    ...others.map(({ playbook, title }) => `Also fits: ${playbook} (${title})`),
    ...open.map(({ runId, command }) => `Not finished: ${command}; \`vlog-dr playbook resume ${runId}\``),
  ).join('\n');
}

function withoutProposal({ verdict, practice }: Guidance, assessment: Assessment, config: AnyConfig): string {
  if (verdict === 'unreachable') return whereNothingAnswers(config, assessment);
  if (verdict !== 'ok') return adviseWithoutPlaybook(assessment);
  const unchecked = assessment.findings.find(({ code }) => code === 'PARTITIONS_NOT_CALLED');
  if (unchecked !== undefined) return `${unchecked.message}\nNext: \`vlog-dr doctor\``;
  return (
    'Nothing needs to be done. ' +
    `Next: practise on a temporary cluster with \`vlog-dr drill run ${shellText([practice])}\``
  );
}
