import type { Mutation } from './mutation.ts';

/**
 * Rules that overlook a rollback or a split of the stores, or that lead nowhere. Each of them was once in a
 * release.
 */
export const ADVICE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'overlook a tail that is below the backup',
    profiles: ['mixed'],
    edits: [{ code: 'tailWentBack, positionsReused,', instead: 'positionsReused,' }],
  },
  {
    name: 'overlook backed-up entries beyond the end of a segment',
    profiles: ['mixed'],
    edits: [{ code: 'tailWentBack, positionsReused,', instead: 'tailWentBack,' }],
  },
  {
    name: 'count objects as held without comparing them',
    profiles: ['mixed'],
    edits: [{ code: "compareWith(objects, 'held')", instead: "compareWith([], 'held')" }],
  },
  {
    name: 'prove a rebuild that ends below the backup',
    profiles: ['mixed'],
    edits: [{ code: 'if (end === undefined || backedUp.length === 0) return', instead: 'return' }],
  },
  {
    name: 'refuse to seal a loglet that has no copy left',
    profiles: ['mixed'],
    edits: [
      {
        code: "if (!isConsented) return 'refuse';",
        instead: "if (answers.length === 0 || !isConsented) return 'refuse';",
      },
    ],
  },
  {
    name: 'accept a loss below the backup',
    profiles: ['mixed'],
    edits: [
      {
        code: 'const lossFrom = endAfterLoss(tailAcceptingLoss(segment, answers, partial), known);',
        instead:
          'const lossFrom = endAfterLoss(tailAcceptingLoss(segment, answers, partial), chain.trimPoint);',
      },
    ],
  },
  {
    name: 'expect a copy of a stripe on the servers of another stripe',
    profiles: ['mixed'],
    edits: [
      {
        code: 'inService: context.inService - new Set(holders).size',
        instead: 'inService: context.inService',
      },
    ],
  },
  {
    name: 'use both sides of a split ensemble',
    profiles: ['mixed'],
    edits: [{ code: "[inMode('standalone'), inMode('leader')];", instead: '[[], []];' }],
  },
  {
    name: 'leave a split ensemble out of the assessment',
    profiles: ['mixed'],
    edits: [{ code: 'ensembleSplit, ensembleDegraded,', instead: 'ensembleDegraded,' }],
  },
  {
    name: 'take a register for current although a store has recorded a later trim',
    profiles: ['mixed'],
    edits: [{ code: 'isTrimmedAhead(trim, register)', instead: 'false' }],
  },
  {
    name: 'retire a server that holds the other side of a fork',
    profiles: ['mixed'],
    edits: [{ code: 'refusesForks: true', instead: 'refusesForks: false' }],
  },
  {
    name: 'continue an open loglet below a trim point that none of its members has recorded',
    profiles: ['mixed'],
    edits: [
      { code: 'reports.some((trim) => precedesObservation(trim, witnesses))', instead: 'false' },
      { code: 'isTrimmedAhead(trim, register)', instead: 'false' },
    ],
  },
  {
    name: 'forget an accepted loss when the chain is rebuilt from the loglets',
    profiles: ['mixed'],
    edits: [
      { code: 'const loss = findAcceptedLoss(info, end);', instead: 'const loss = info.segment?.loss;' },
    ],
  },
  {
    name: 'take the missing record of a trimmed loss for a contradiction',
    profiles: ['mixed'],
    edits: [{ code: 'beyond.map(mayBeAccepted)', instead: 'beyond' }],
  },
];
