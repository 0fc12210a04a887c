import type { Mutation } from './mutation.ts';

/** Deliberate bugs in the rules of striped loglets (protocol §12). */
export const STRIPED_MUTATIONS: readonly Mutation[] = [
  {
    name: 'stripes: one sealed stripe is enough',
    profiles: ['striped-tails', 'striped-disks', 'striped-network'],
    edits: [
      {
        code: 'return !commits(system.alternatives, wholeMask(system) & ~toMask(system, servers));',
        instead:
          'return system.stripes.some((one) => !commits(one, wholeMask(system) & ~toMask(system, servers)));',
      },
    ],
  },
  {
    name: 'stripes: the tail is the end of the longest stripe',
    profiles: ['striped-races', 'striped-quorums'],
    edits: [
      {
        code: 'return system.stripes.every((alternatives) => commits(alternatives, mask));',
        instead: 'return system.stripes.some((alternatives) => commits(alternatives, mask));',
      },
    ],
  },
  {
    name: 'stripes: acknowledge a batch when its first part is acknowledged',
    profiles: ['striped-races', 'striped-network'],
    edits: [
      {
        code: "Promise.all(sent).then(() => resolve({ outcome: 'acknowledged', from }), reject);",
        instead: "Promise.race(sent).then(() => resolve({ outcome: 'acknowledged', from }), reject);",
      },
    ],
  },
  {
    name: 'stripes: serve what one stripe has committed',
    profiles: ['striped-races', 'striped-network'],
    edits: [
      {
        code: 'if (this.separateStripe === undefined) super.advanced(acknowledged);',
        instead: 'if (true) super.advanced(acknowledged);',
      },
    ],
  },
  {
    name: 'stripes: a shared store acknowledges before the gap is filled',
    profiles: ['striped-races', 'striped-network'],
    edits: [
      {
        code: 'if (!isOpen(held) || pending.to <= held.localTail) return this.#confirm(pending);',
        instead:
          'if (!isOpen(held) || pending.to <= held.localTail || merge.pending.size < merge.stripes) return this.#confirm(pending);',
      },
    ],
  },
  {
    name: 'stripes: replicate parts in the order of their arrival',
    profiles: ['striped-races', 'striped-network'],
    edits: [
      {
        code: 'this.#early.set(part.from, { payloads, bytes, resolve });',
        instead: 'this.#early.set(this.#next, { payloads, bytes, resolve });',
      },
    ],
  },
  {
    name: 'stripes: a copy of any stripe counts as a copy of the segment',
    profiles: ['striped-disks', 'striped-advice'],
    edits: [
      {
        code: 'const stripes = splitByStripe(info).map(',
        instead: 'const stripes = [info].map(',
      },
    ],
  },
];
