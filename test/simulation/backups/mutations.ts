import type { Mutation } from '../mutation.ts';

function mutation(name: string, code: string, instead: string): Mutation {
  return { name, profiles: ['backups'], edits: [{ code, instead }] };
}

/** Bugs with which a backup or a restore point reports success, but lacks entries. */
export const BACKUP_MUTATIONS: readonly Mutation[] = [
  mutation(
    'backup: a point begins at the trim point that the log has after the upload',
    'await describeLog(deps, { chain, end })',
    `await requireRegister(deps.cluster, logId).then(({ trimPoint }) =>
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
    'const missing = gaps.flatMap((span) => without(span, work.gaps));',
    'const missing = gaps;',
  ),
  mutation('backup: a restored chain forgets its gaps', 'const lost = log.gaps;', 'const lost = undefined;'),
];
