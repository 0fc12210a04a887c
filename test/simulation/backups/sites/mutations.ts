import type { Mutation } from '../../mutation.ts';

function mutation(name: string, code: string, instead: string, profile = 'sites'): Mutation {
  return { name: `${profile}: ${name}`, profiles: [profile], edits: [{ code, instead }] };
}

/** Bugs with which a restore returns another history than the one that was asked for. Most are rules of 0.6.0. */
export const SITE_MUTATIONS: readonly Mutation[] = [
  mutation('a restore under another name replaces its source', 'names.includes(destination.name);', 'true;'),
  mutation(
    'a rebuild installs a restored loglet of which only some copies are complete',
    'copies.every(({ state }) => state.localTail >= end)',
    'copies.some(({ state }) => state.localTail >= end)',
  ),
  mutation(
    'a restore keeps its generation after a rebuild',
    'if (compareGenerations(current, created) <= 0) return created;',
    'return created;',
  ),
  mutation(
    'a restore ignores the uploads of an earlier restore',
    'all.filter(({ source }) => source === clusterId)',
    '[]',
  ),
  mutation('two attempts of a restore count as a fork', 'if (firstLoglets.some(isRival)) continue;', ''),
  mutation(
    'a restore counts as finished once a rebuild has opened its logs',
    "return { state, findings: [...findings, { code, severity: 'warning', message, next }] };",
    'return judged;',
  ),
  mutation('a restore does not wait for a server', 'const RETURN_MS = 60_000;', 'const RETURN_MS = 0;'),
  mutation(
    'a restore keeps the copies that it has given up',
    'await dropDiscardedAttempts(request.cluster, await readAllRegisters(request.cluster));',
    'undefined;',
  ),
  mutation('a request gets only its ordinary attempts', 'failures >= UNRELIABLE.attempts', 'true'),
  mutation('a repair keeps discarded copies', '...(discarded.length > 0 && { discarded }),', ''),
  mutation('a repair ignores the configured number of copies', 'Math.max(wanted, configured)', 'wanted'),
  mutation('a repair leaves a last loglet on too few servers', '...(toEnd.length > 0 && { toEnd }),', ''),
  mutation('--as-copy is ignored', 'if (destination.asCopy) return [];', ''),
  mutation(
    'a source with a later moment turns its replacement into a copy',
    'return this.#listIntended(clusterId).filter(({ isFinished }) => isFinished);',
    'return [];',
  ),
  mutation(
    'a replaced cluster with new entries is passed over silently',
    'return entries > then.entries || hasOutlived;',
    'return false;',
  ),
  mutation(
    'the first of two competing histories is chosen silently',
    "if (selector.kind !== 'point' && offered.length > 1)",
    'offered.length = Math.min(offered.length, 1);\nif (false)',
  ),
  {
    name: 'sites: the upload of restored entries counts as new work',
    profiles: ['sites'],
    edits: [
      { code: 'largest(entries, sumEnds(this.#origins.get(clusterId)?.logs ?? []))', instead: 'entries' },
      // A cluster uploads its restored entries only if it could not inherit them.
      { code: 'first?.index === 0 && log.segments.length > 0', instead: 'false' },
    ],
  },
  mutation(
    'a rehearsal prunes the clusters before production',
    'else if (candidate !== undefined)',
    'else if (candidate === id)',
  ),
  mutation(
    'a replaced cluster reports nothing',
    'if (replacement) return [reportReplacement(replacement)];',
    '',
  ),
  mutation(
    'a restore with read-only access is never recorded',
    "await ignorePortError(publish, 'denied');",
    '',
  ),
  mutation(
    'clients do not see a running restore',
    "if (!hasStepsLeft(status) || status.kind === 'open') return;",
    'return;',
  ),
  mutation('an abandoned run keeps its loglets', 'await withdrawIfAbandoned(toRestoring(input));', ''),
  mutation('an unfinished restore counts as finished', "isFinished: kind !== 'begun'", 'isFinished: true'),
  mutation(
    'any request finishes the unfinished restore',
    'if (wanted === point.id) return true;',
    'if (!isFinished) return true;',
  ),
  mutation(
    'a repeated relative time selects a later moment',
    'return typed === requested;',
    'return wanted === requested;',
  ),
  mutation(
    'a recreated log is archived in place of the lost one',
    'if (!isKnown && (await isRecreated(this.#deps.cluster, chain))) return false;',
    '',
  ),
  mutation(
    'a cluster with a new id hides the loss of one with its name',
    '...undecided, ...lost]',
    '...undecided]',
  ),
  mutation('the last moment before the retention expires', 'isNeeded ? earlier[0] : undefined', 'undefined'),
  ...[
    ['a prune deletes inherited objects', 'plan.deleted.filter((key) => !claimed.has(key))', 'plan.deleted'],
    [
      'a prune follows only the last restore',
      'if (inheritance !== undefined) await this.#passOn(inheritance, claim);',
      '',
    ],
    ['the restore succeeds with an incomplete copy', 'if (uncopied.length > 0)', 'if (false)'],
    ['a copy cannot skip a gap', '(descriptor.restored !== undefined && close !== undefined)', 'false'],
    [
      'a restored cluster ignores the parts of a damaged object',
      'await listHolders(this.#archive.repository, loglet, object)',
      '[loglet]',
    ],
    ['the entries of open batches are inherited', '!isAssembled && !unpacked.has(key)', '!isAssembled'],
  ].map(([name, code, instead]) => mutation(name, code, instead, 'append-first')),
  {
    name: 'deletions: the copy of an inherited object is unreadable without the record',
    profiles: ['deletions'],
    edits: [
      {
        code: 'object, toBuffer(stored))',
        instead:
          'object, toBuffer(stored), await this.repository.inheritances?.find({ clusterId: this.clusterId, logId, logletId }))',
      },
      { code: 'mayBeRestored(own.logletId) ? readAuthor', instead: 'arguments[3] ? readAuthor' },
    ],
  },
  mutation(
    'only a marker or an index shows a period',
    '[...named.keys(), ...batches.keys()]',
    'named.keys()',
    'deletions',
  ),
  mutation(
    'the restore of one log overlooks the loglets outside its chain',
    'of listOutsideChain(await archive.loglets(), rebuilt, chain.dismissed))',
    'of [])',
    'deletions',
  ),
  mutation(
    'the restore of one log reads only its own objects',
    'const { pieces } = await resolver.verify(need, () => true,',
    `resolver = new resolver.constructor(resolver.archive, { purpose: 'repair' });
    const { pieces } = await resolver.verify(need, () => true,`,
    'deletions',
  ),
];
