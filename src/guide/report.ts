import type { IncidentReport } from '../commands/runs/incident.ts';
import { incidentSections } from '../commands/runs/incidentReport.ts';
import { shellText } from '../core/commandLine.ts';
import { fenced, inline, list, report, section, table } from '../core/markdown.ts';
import { durationText, listed, momentText } from '../core/text.ts';
import type { JournalRecord, RunHead, RunSummary } from '../runs/journal.ts';
import type { Playbook } from './format.ts';
import { type EventOf, listEvents, Progress, stepEvents, type TimedEvent } from './progress.ts';

interface PlaybookStory {
  readonly runId: string;
  readonly playbook: Playbook;
  readonly head: RunHead;
  readonly state: RunSummary['state'];
  readonly records: readonly JournalRecord[];
  readonly incident?: IncidentReport;
}

/**
 * A report for readers who were not present: the situation, the questions and answers, the actions, and the
 * remaining work.
 */
export function playbookReport(story: PlaybookStory): string {
  const { playbook, head, records, runId } = story;
  const events = listEvents(records);
  return report(
    `${playbook.title}: ${head.cluster.name}`,
    inline(decideVerdict(story, events)),
    list([...describeRunHead(head, records), `Run: ${runId} of playbook ${playbook.id}`]),
    ...(story.incident ? incidentSections(story.incident) : []),
    section('Initial situation', inline(playbook.symptom), inline(playbook.now)),
    section('What to do next', list(nextSteps(story))),
    ...playbookSections(playbook, events),
    section('Precautions', list(playbook.doNot.map(({ command, because }) => `\`${command}\`: ${because}`))),
    section('Command output', ...printed(events)),
  );
}

function describeRunHead({ cluster, at, by }: RunHead, records: readonly JournalRecord[]): string[] {
  return [
    `Cluster: ${cluster.name} (${cluster.id})`,
    `Started: ${momentText(at)}${by === undefined ? '' : `, by ${by}`}`,
    `Took: ${durationText((records.at(-1)?.at ?? at) - at)}`,
  ];
}

/** The sections on decisions, steps and their times. A drill's report includes them too. */
export function playbookSections(playbook: Playbook, events: readonly TimedEvent[]): string[] {
  return [
    section('Questions and answers', asked(playbook, events) || 'No questions were asked.'),
    section('What was done', steps(playbook, events)),
  ];
}

const OPEN: Readonly<Record<PlaybookStory['state'], string>> = {
  done: 'DONE. All steps were completed.',
  running: 'RUNNING. The playbook is still in progress.',
  failed: 'FAILED. A step failed. The run can be resumed at that step.',
  interrupted: 'OPEN. The run was interrupted, and can be resumed.',
  refused: 'REFUSED. No step was carried out.',
  killed: 'KILLED. The process died. The run can be resumed.',
  unreadable: 'UNREADABLE. The journal of the run cannot be trusted.',
};

function decideVerdict({ state, records, playbook }: PlaybookStory, events: readonly TimedEvent[]): string {
  const all = events.map(({ event }) => event);
  const stopped = all.find((event) => event.type === 'stopped');
  if (state === 'done' && stopped !== undefined) return `STOPPED. ${stopped.because}`;
  if (state === 'done') return describeEnd(playbook, new Progress(playbook, all));
  const failed = records.findLast((record) => record.type === 'failed');
  return state === 'failed' && failed !== undefined ? `${OPEN[state]} ${failed.message}` : OPEN[state];
}

/** A run that reached its end may have left work undone, and its checks may have found problems. */
function describeEnd({ steps }: Playbook, { events }: Progress): string {
  const incomplete = steps.flatMap(({ id, title }) =>
    stepEvents(events, 'finished', id).flatMap(({ outcome, because = '' }) =>
      outcome === 'incomplete' ? `The step "${title}" could not be completed. ${because}` : [],
    ),
  );
  if (incomplete.length > 0) return `INCOMPLETE. ${incomplete.join(' ')}`;
  const warned = steps.filter(({ id }) => stepEvents(events, 'ran', id).some(({ exit }) => exit !== 0));
  if (warned.length === 0) return OPEN.done;
  const titles = listed(warned.map(({ title }) => `"${title}"`));
  return (
    `DONE, WITH WARNINGS. Read the command output of ${titles}, ` +
    'which reported something that needs attention.'
  );
}

function nextSteps({ state, runId, playbook }: PlaybookStory): string[] {
  // Conditional tasks depend on the cluster's state at the end of the playbook, and were printed then.
  const always = (playbook.afterwards ?? []).filter((one) => typeof one === 'string');
  if (state === 'done') return [...always, '`vlog-dr assess`'];
  if (state === 'running') return [`\`vlog-dr playbook report ${runId}\` when the run has finished.`];
  return [
    `\`vlog-dr playbook resume ${runId}\``,
    'Meanwhile, `vlog-dr assess` shows the state of the cluster.',
  ];
}

const BY: Readonly<Record<EventOf<'answer'>['by'], string>> = {
  person: 'a person at the prompt',
  answers: 'the answers file',
  flag: 'a flag',
  'only choice': 'automatic: there was only one choice',
};

function asked(playbook: Playbook, events: readonly TimedEvent[]): string {
  const rows = events.flatMap(({ event, at }): string[][] => {
    if (event.type === 'back')
      return [[momentText(at), 'Went back', `to \`${event.to}\`; later answers were discarded`, '']];
    if (event.type !== 'answer') return [];
    return [
      [
        momentText(at),
        questionOf(playbook, event),
        typeof event.value === 'string'
          ? `\`${event.value}\``
          : event.value.map((one) => `\`${one}\``).join(', '),
        BY[event.by],
      ],
    ];
  });
  return table(['When', 'Question', 'Answer', 'By'], rows);
}

function questionOf(playbook: Playbook, answer: EventOf<'answer'>): string {
  const step = playbook.steps.find((one) => one.id === answer.step);
  if (answer.question !== '') return `\`${answer.question}\` of "${step?.title ?? answer.step}"`;
  return step?.do === 'decide' || step?.do === 'ask' ? step.question : (step?.title ?? answer.step);
}

function steps(playbook: Playbook, events: readonly TimedEvent[]): string {
  return table(
    ['Step', 'Outcome', 'Began', 'Took', 'Commands'],
    playbook.steps.map((step) => {
      const own = events.filter(({ event }) => event.type !== 'back' && event.step === step.id);
      const [first] = own;
      const last = own.at(-1);
      const finished = own.find(({ event }) => event.type === 'finished')?.event;
      const commands = own.flatMap(({ event }) =>
        event.type === 'ran' ? [`\`vlog-dr ${shellText(event.command)}\` (exit ${event.exit})`] : [],
      );
      return [
        step.title,
        finished?.type === 'finished' ? finished.outcome : 'not reached',
        first === undefined ? '' : momentText(first.begunAt),
        first === undefined || last === undefined ? '' : durationText(last.at - first.begunAt),
        commands.join('; '),
      ];
    }),
  );
}

function printed(events: readonly TimedEvent[]): string[] {
  return events.flatMap(({ event }) =>
    event.type === 'ran'
      ? [inline(`\`vlog-dr ${shellText(event.command)}\``), event.text === '' ? '' : fenced(event.text)]
      : [],
  );
}
