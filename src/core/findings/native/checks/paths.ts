import { grouped } from '../../../compare.ts';
import type { ServerId } from '../../../ids.ts';
import { capital, inflect, listed, logsText } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import { NOT_EXAMINED } from '../../margin.ts';
import type { ClusterState } from '../clusterState.ts';
import { CUT_OFF, type LastLoglet, mayTakeAppends } from '../lastLoglet.ts';
import type { BrokenPath, PathProblem } from '../paths.ts';
import { reportFailedRequest } from './access.ts';

const PROBLEMS: Readonly<Record<PathProblem, (from: ServerId, to: string) => string>> = {
  'no address': (from, to) => `${from} has no address for ${to}`,
  unreachable: (from, to) => `${from} cannot reach ${to}`,
  timeout: (from, to) => `${from} gets no reply from ${to} in time`,
  denied: (from, to) => `${from} is denied access to ${to} by TLS or by its role, which must be \`operate\``,
  'other server': (from, to) => `${from} reaches a different server in place of ${to}`,
};

function describePaths(broken: readonly BrokenPath[]): string {
  const groups = grouped(broken, ({ from, problem }) => `${from} ${problem}`);
  const problems = [...groups.values()].flatMap(([first, ...rest]) =>
    first === undefined ? [] : PROBLEMS[first.problem](first.from, listed(targets([first, ...rest]))),
  );
  return (
    `${problems.join('; ')}. Check the addresses and credentials in the \`--peers\` file of ` +
    `${listed(sources(broken))}, and the network between the servers. A server reloads that file by itself.`
  );
}

function sources(paths: readonly { readonly from: ServerId }[]): ServerId[] {
  return [...new Set(paths.map(({ from }) => from))].sort();
}

function targets(paths: readonly { readonly to: ServerId }[]): ServerId[] {
  return [...new Set(paths.map(({ to }) => to))].sort();
}

/**
 * The logs whose last loglet matches, and their paths. One wrong address affects many logs, so each of these
 * checks reports one finding for all of them.
 */
function select({ logs }: ClusterState, matches: (last: LastLoglet) => boolean) {
  const found = logs.flatMap(({ logId, last }) =>
    last?.paths && matches(last) ? { logId, ...last.paths } : [],
  );
  const [only] = found;
  return {
    count: found.length,
    logs: logsText(found.map(({ logId }) => logId)),
    about: found.length === 1 && only !== undefined ? { logId: only.logId } : {},
    broken: found.flatMap(({ broken }) => broken),
    unknown: found.flatMap(({ unknown }) => unknown),
  };
}

/**
 * Reports logs whose members are running, but are out of the reach of their sequencer. No command is proposed:
 * a reconfiguration chooses servers by what this machine reaches, so it may well choose the same ones.
 */
const cutOff: Check<ClusterState> = (state) => {
  const { count, logs, about, broken } = select(state, ({ taking }) => taking === CUT_OFF);
  if (count === 0) return [];
  return {
    code: 'SEQUENCER_CUT_OFF',
    ...about,
    serverIds: targets(broken),
    message:
      `${capital(logs)} ${inflect(count, 'takes', 'take')} no appends, although enough servers are running: ` +
      describePaths(broken),
  };
};

/** Reports broken paths that leave a commit quorum. */
const pathBroken: Check<ClusterState> = (state) => {
  const { count, logs, about, broken } = select(
    state,
    ({ taking, paths }) => taking !== CUT_OFF && (paths?.broken.length ?? 0) > 0,
  );
  if (count === 0) return [];
  const effect = broken.some(({ carriesEntries }) => carriesEntries)
    ? `New entries of ${logs} cannot be stored on every member`
    : `The stripes of ${logs} cannot compare their tails, so readers may not see new entries`;
  return {
    code: 'SEQUENCER_CUT_OFF',
    severity: 'warning',
    ...about,
    serverIds: targets(broken),
    message: `${effect}: ${describePaths(broken)}`,
  };
};

/** Reports each sequencer that denied the question about its peers, or answered it unexpectedly. */
const probeFailed: Check<ClusterState> = (state) => {
  const { unknown } = select(state, isUnprobed);
  const reasons = new Map(unknown.map(({ from, because }) => [from, because]));
  const effect = 'It is unknown whether its sequencers reach their members, so appends may fail.';
  return [...reasons].flatMap(([serverId, because]) =>
    typeof because === 'string' ? [] : reportFailedRequest(serverId, because, effect),
  );
};

function isUnprobed(last: LastLoglet): boolean {
  return last.taking === NOT_EXAMINED && mayTakeAppends(last);
}

const pathUnknown: Check<ClusterState> = (state) => {
  const { count, logs, about, unknown } = select(
    state,
    (last) => isUnprobed(last) && last.paths?.unknown.some(({ because }) => because === 'no answer') === true,
  );
  if (count === 0) return [];
  const serverIds = sources(unknown.filter(({ because }) => because === 'no answer'));
  return {
    code: 'LOG_NOT_EXAMINED',
    ...about,
    severity: 'warning',
    serverIds,
    message:
      `It is unknown whether appends to ${logs} succeed. A sequencer must reach the other members of its ` +
      `loglet, and ${listed(serverIds)} did not answer when asked about that.`,
  };
};

export const pathChecks: readonly Check<ClusterState>[] = [cutOff, pathBroken, probeFailed, pathUnknown];
