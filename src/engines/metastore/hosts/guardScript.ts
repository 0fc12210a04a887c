import { scriptText } from '../../../core/commandLine.ts';
import { listOf } from '../../../core/text.ts';
import type { Expectation } from '../admin.ts';
import { type Installation, startScript } from './installScript.ts';
import type { MemberProduct } from './product.ts';

export interface Guard extends Installation {
  readonly product: Pick<MemberProduct<never>, 'stateDir' | 'logPattern' | 'findData'>;
  readonly expected: Expectation;
  /** Shell lines for the checks that an inspection of the host would have made. */
  readonly checks?: readonly string[];
  /** Whether an operator runs the script, and can name a member in `$set_aside`. */
  readonly isByHand?: boolean;
}

/**
 * Returns POSIX shell commands that fail unless the host is as the plan assumed. They change nothing,
 * and run before the member is stopped. Once this run has begun to install its data, the old data is no
 * longer checked, because part of it may have been renamed.
 */
export function guardScript(guard: Guard): string[] {
  const { product, data, layout, checks = [] } = guard;
  return [
    ...startScript(guard),
    '[ ! -e "$marker" ] || exit 0',
    ...checks,
    '[ ! -e "$data/$run.new" ] || exit 0',
    ...product.findData(layout),
    ...(data.check?.(layout) ?? []),
    ...checkOldData(guard),
  ];
}

function checkOldData({ name, expected: { oldData, digests }, isByHand }: Guard): string[] {
  const member = scriptText([name]);
  if (oldData === 'expendable') return [];
  if (oldData === 'copied')
    return [`[ -n "$file" ] || fail ${member} "keeps its data elsewhere than in $data; set its dataDir"`];
  const consent = `${isByHand ? 'run this script again with' : 'add'} --set-aside ${name}`;
  return [
    listOf(
      '[ -z "$file" ]',
      isByHand && `[ "$set_aside" = ${member} ]`,
      digests.length > 0 && `sha256sum <"$file" | grep -qE "^(${digests.join('|')})"`,
      'fail "$data holds data that the plan does not cover, or says that it does not restore. If you have passed no copy of it, stop all members, copy that directory, ' +
        `and repeat force-new-cluster with --data-dir, and with --replace for each member that has got new data. To set it aside, ${consent}."`,
    ).join(' || '),
  ];
}
