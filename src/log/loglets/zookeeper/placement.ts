import { ensembleRule, isAdmissible } from '../../../core/durability.ts';
import { type NodesetChoice, type NodesetOptions, noNodeset } from '../nodeset.ts';

/**
 * Chooses the ensemble of a ZooKeeper loglet. The ensemble is the loglet's only store, and also its
 * sequencer.
 */
export function chooseEnsemble({ candidates, servers, rules }: NodesetOptions): NodesetChoice {
  const ensembles = candidates.filter(
    ({ kind, serverId }) => kind === 'zookeeper' && (servers?.every((id) => id === serverId) ?? true),
  );
  if (ensembles.length === 0)
    return noNodeset(
      'No ZooKeeper ensemble is configured, reachable and admitted; `vlog-dr doctor` shows which is the case.',
    );
  const choices = ensembles.map(({ serverId, storeId, location, incarnation }) => ({
    choice: 'nodeset' as const,
    nodeset: [{ serverId, storeId, location }],
    durability: ensembleRule(serverId).durability,
    sequencer: { serverId, incarnation },
  }));
  return (
    choices.find((choice) => rules === undefined || isAdmissible(rules, choice)) ??
    noNodeset('The last loglet does not allow a successor on ZooKeeper: the move takes two reconfigurations.')
  );
}
