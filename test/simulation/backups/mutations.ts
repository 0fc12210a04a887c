import type { Mutation } from '../mutation.ts';

export function mutation(name: string, code: string, instead: string): Mutation {
  return { name, profiles: ['backups'], edits: [{ code, instead }] };
}

/** Bugs with which a backup or a restore point reports success, but lacks entries. */
export const BACKUP_MUTATIONS: readonly Mutation[] = [
  mutation(
    'backup: a point begins at the trim point that the log has after the upload',
    '(log) => describeLog(deps, log)',
    `({ chain, end }) => requireRegister(deps.cluster, chain.logId).then(({ trimPoint }) =>
      describeLog(deps, { chain: { ...chain, trimPoint: trimPoint < end ? trimPoint : end }, end }))`,
  ),
  mutation(
    'backup: a point begins after its last gap',
    'return { logId, from, end, chain: { generation, version }, segments, ...(gaps.length > 0 && { gaps }) };',
    `const first = gaps.at(-1)?.to ?? from;
    return { logId, from: first, end, chain: { generation, version }, segments: segments.filter(({ to }) => to > first) };`,
  ),
  mutation(
    'backup: an unknown tail counts as the end of the log',
    'if (doubt !== undefined) doubts.push(doubt);',
    '',
  ),
  mutation(
    'backup: committed entries count only while a commit quorum answers',
    'const committed = findCommitted(segment, answers, acknowledged);',
    `const committed = showsActive(segment, answers.copies)
      ? findCommitted(segment, answers, acknowledged) : (acknowledged ?? segment.start);`,
  ),
  mutation(
    'backup: an archived segment counts as backed up in any repository',
    'if (end !== undefined && end <= wanted.from) continue;',
    "if (segment.kind === 'archive' || (end !== undefined && end <= wanted.from)) continue;",
  ),
  mutation(
    'backup: a gap counts as missing for ever',
    'const missing = gaps.flatMap((span) => without(span, [...work.gaps, ...pages]));',
    'const missing = gaps.flatMap((span) => without(span, pages));',
  ),
  mutation('backup: a restored chain forgets its gaps', 'const lost = log.gaps;', 'const lost = undefined;'),
  mutation(
    'backup: an archive counts because the chain names it',
    'if (segments.length === 0) return []; if (typeof source',
    'return segments.map(({ segment, ref }) => ({ logletId: segment.logletId, spans: ref.spans })); if (typeof source',
  ),
  mutation(
    'backup: a restore counts an object without reading it',
    'const { pieces } = await resolver.verify(need, () => true,',
    'const { pieces } = await resolver.verify(need, () => false,',
  ),
  mutation(
    'backup: a retirement counts an object without reading it',
    'examine(resolver, one, () => true)',
    'examine(resolver, one, () => false)',
  ),
  mutation(
    'backup: an object that keeps failing counts as an outage',
    'if (!(await servesOthers(store, key))) throw first;',
    'throw first;',
  ),
  mutation(
    'backup: latest ignores the entries of a replacement',
    'if (objection !== undefined) throw objection;',
    '',
  ),
  mutation(
    'backup: a repair leaves restored segments in the repository',
    'const isNeeded = !isEmpty || isEmptyAndDescribed(info, { from, to: end });',
    'const isNeeded = info.archive === undefined && (!isEmpty || isEmptyAndDescribed(info, { from, to: end }));',
  ),
  mutation(
    'backup: a repair does not copy empty segments',
    '!isEmpty || isEmptyAndDescribed(info, { from, to: end })',
    '!isEmpty',
  ),
  mutation(
    'backup: assess counts the copies of an interrupted repair as readable',
    'const recorded = live.filter(({ storeId }) => listed.has(storeId));',
    'const recorded = live;',
  ),
  mutation(
    'backup: a compressed object is read without its checksums',
    'replaceChecksums(bytes, crc32c);',
    '',
  ),
  mutation(
    'backup: a retired server blocks the admission of new disks',
    '!isRemoved(observation, one)',
    'true',
  ),
  {
    name: 'backup: a point ignores the replacement of a lost object',
    profiles: ['backups'],
    edits: [{ code: 'if (proof !== undefined) await this.#addCurrent(cover, own, setAside);', instead: '' }],
  },
];
