import { assessText, nextAfterAssess } from '../../src/commands/assess/text.ts';
import { nextCommand } from '../../src/core/commandLine.ts';
import type { Assessment } from '../../src/core/findings/assessment.ts';
import { logId } from '../../src/core/ids.ts';
import { withNext } from '../../src/core/text.ts';

/** Returns an assessment that has this text in every field that can hold text from an external source. */
export function saying(text: string): Assessment {
  const backup = { lastVersion: 7, behind: 1, ageSeconds: 60 };
  const found = {
    severity: 'critical',
    code: text,
    message: text,
    playbook: text,
    next: nextCommand(text),
  } as const;
  const segment = {
    state: 'lost',
    index: 0,
    logletId: text,
    start: 0n,
    end: 9n,
    durability: text,
    nodeset: [text],
    responders: [],
    sealable: true,
    lossesUntilUnsealable: 1,
    underReplicated: false,
    missing: [],
  } as const;
  return {
    cluster: { id: text, name: text, engine: 'native', generation: null },
    takenAt: 0,
    metaStore: { kind: text, health: 'lost', members: [], problem: text, registers: { [text]: 1 } },
    logServers: [
      {
        id: text,
        state: 'stale',
        location: text,
        generation: null,
        detail: text,
        node: { id: 'N1', address: text, storage: 'read-write', remembers: { [text]: 1 } },
      },
    ],
    logs: [
      {
        logId: logId('1'),
        chainFrom: 'register',
        version: 1,
        trimPoint: 0n,
        tail: 9n,
        tailKind: 'unknown',
        tailIfSealed: null,
        segments: [segment],
        writable: false,
        sequencer: text,
        taking: text,
        unsealableAfterLossOf: { servers: [text], zones: [text] },
        loss: { lost: [{ from: 0n, to: 9n }], possiblyLost: [{ from: 9n }], unknownOutcomeResolved: [] },
        ifMetaStoreLost: { verdict: 'unproven', problems: [text], wouldSettle: [] },
        backup,
        data: null,
      },
    ],
    partitions: [{ id: 0, leader: text, replicas: [text], broken: [text], archivedLsn: null }],
    backup,
    findings: [{ ...found, servers: [text] }],
    causes: [{ ...found, logs: ['1'], servers: [text] }],
    next: null,
    verdict: 'attention',
  };
}

/** The assessment as `assess` prints it, with its advice. */
export function printedAssessment(assessment: Assessment): string {
  return withNext(assessText(assessment), nextAfterAssess(assessment));
}
