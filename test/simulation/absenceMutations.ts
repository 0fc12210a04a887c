import type { Mutation } from './mutation.ts';

/** Rules that conclude too much from the absence of a record. Most of them were once in a release. */
export const ABSENCE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'overlook a sibling on servers that were never checked',
    profiles: ['rollback'],
    edits: [{ code: 'else hiddenSibling = doubt;', instead: '' }],
  },
  {
    name: 'end a read at a loglet with a close record',
    profiles: ['rollback'],
    edits: [
      {
        code: 'return successors.find(({ chainVersion }) => chainVersion >= generationStart);',
        instead: 'return undefined;',
      },
      { code: 'if (successor !== undefined) throw hiddenSuccessor(register.chain, successor);', instead: '' },
    ],
  },
  {
    name: 'list a store as checked without asking for its loglets',
    profiles: ['rollback'],
    edits: [{ code: '[...newest.values(), ...clean]', instead: '[...newest.values(), ...reports]' }],
  },
  {
    name: 'inherit the checked stores of a loglet that may have been sealed',
    profiles: ['rollback'],
    edits: [{ code: 'input.isEndDecided || showsUnsealed(last, lastCopies);', instead: 'true;' }],
  },
  {
    name: 'count a store as a witness although a trim may have deleted the successor',
    profiles: ['mixed'],
    edits: [{ code: 'return mayBeTrimmedPast(tip, witnesses) ?', instead: 'return false ?' }],
  },
  {
    name: 'end a backup at the tail of a sealed store that has lost entries',
    profiles: ['mixed'],
    edits: [{ code: ' && !hasLostEntries ?', instead: ' ?' }],
  },
  {
    name: 'end a backup at the last known commit if an open copy has lost entries',
    profiles: ['mixed'],
    edits: [{ code: 'localTail: reached }', instead: 'localTail: known }' }],
  },
  {
    name: 'let replaced disks hide no sibling',
    profiles: ['mixed'],
    edits: [{ code: 'unchecked.length + replaced.length > 0 ?', instead: 'unchecked.length > 0 ?' }],
  },
  {
    name: 'take a lost loglet for a trimmed one if the trim point is inside it',
    profiles: ['mixed'],
    edits: [
      { code: ' && trimPoint >= next.start', instead: '' },
      { code: ' || !nodeset.some(({ storeId }) => answering.has(storeId))', instead: '' },
    ],
  },
  {
    name: 'take a loglet for deleted although none of its disks answers, without saying so',
    profiles: ['mixed'],
    edits: [{ code: ' || !nodeset.some(({ storeId }) => answering.has(storeId))', instead: '' }],
  },
  {
    name: 'take the first known disk of a server for its first disk, without saying so',
    profiles: ['mixed'],
    edits: [{ code: '(one.canHost ? one.newDisks : [])', instead: '[]' }],
  },
  {
    name: 'trust the repository to list every sibling, without saying so',
    profiles: ['mixed'],
    edits: [{ code: 'reliesOnRepository = true;', instead: 'reliesOnRepository = false;' }],
  },
  {
    name: 'let the snapshots of a restored register overtake those of another branch',
    profiles: ['mixed'],
    edits: [{ code: 'if (tip === undefined || descendsFrom(later, tip)) return;', instead: 'return;' }],
  },
  {
    name: 'take an open loglet for the last one after an accepted loss, without saying so',
    profiles: ['mixed'],
    edits: [{ code: '...noUnseenConsent(included),', instead: '' }],
  },
  {
    name: 'collect the other side of a fork as orphans',
    profiles: ['mixed'],
    edits: [{ code: ' || !isDisposable(descriptor, chain, reports)) continue;', instead: ') continue;' }],
  },
  {
    name: 'end a loglet at its shortest stripe when a loss is accepted',
    profiles: ['mixed'],
    edits: [
      {
        code: 'isSealable: isSealQuorum(quorumSystem(durability, group.map(withoutStripe)), answered),',
        instead: 'isSealable: group.some(({ serverId }) => answered.has(serverId)),',
      },
    ],
  },
];
