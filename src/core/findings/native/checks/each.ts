import type { Check, Finding } from '../../finding.ts';
import type { ClusterState, LogState, ServerView } from '../clusterState.ts';

/** A check of every log. Its findings get the id of their log. */
export function eachLog(
  check: (log: LogState, state: ClusterState) => Finding | Finding[],
): Check<ClusterState> {
  return (state) => state.logs.flatMap((log) => about(check(log, state), { logId: log.logId }));
}

/** A check of every server. Its findings get the id of their server. */
export function eachServer(
  check: (view: ServerView, state: ClusterState) => Finding | Finding[],
): Check<ClusterState> {
  return (state) =>
    [...state.servers].flatMap(([id, view]) => about(check(view, state), { serverIds: [id] }));
}

function about(found: Finding | Finding[], subject: Partial<Finding>): Finding[] {
  return [found].flat().map((finding) => ({ ...finding, ...subject }));
}
