import type { Command } from '../../cli/app.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { judgeStandby } from '../../core/restate/standbyHealth.ts';
import { openStandby } from '../../engines/restate/standby/context.ts';
import { observeStandby, previewPromotion } from '../../engines/restate/standby/observe.ts';
import { requireState } from '../../engines/restate/standby/state.ts';
import type { App } from '../app.ts';
import type { StandbyStatus } from './schema.ts';
import { statusText } from './text.ts';

export const statusCommand: Command<App> = async (app) => {
  const standby = openStandby(await app.connectAny());
  const observation = await observeStandby(standby, await requireState(standby.cluster));
  const { state, now, nodes, partitions } = observation;
  const { loss, obstacles } = await previewPromotion(standby, observation);
  const isPromoted = state.phase === 'promoted';
  const status: StandbyStatus = {
    phase: state.phase,
    fingerprint: state.fingerprint,
    source: state.source.fingerprint,
    at: state.cut.at,
    lagMs: isPromoted ? null : Math.max(0, now - state.cut.at),
    loss: isPromoted ? null : loss,
    nodes,
    partitions,
    alarms: [
      ...judgeStandby(observation),
      ...obstacles.map((message) => ({ kind: 'standbyFailing', message }) as const),
    ],
  };
  app.out.result(status, () => statusText(status));
  return status.alarms.length === 0 ? EXIT.done : EXIT.attention;
};
