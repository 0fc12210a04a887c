import { canonicalJson } from '../../../core/canonical.ts';
import { refusal } from '../../../core/errors.ts';
import { listOf } from '../../../core/text.ts';
import type { Step } from '../../../runs/step.ts';
import { describeObstacles, type Expectations, type MemberHost, type MetaStoreAdmin } from '../admin.ts';
import { listClusters } from './clusters.ts';
import { listPlaced } from './plan.ts';
import type { NewMetaStore } from './schema.ts';

/** Says what the plan changes on a member's host. Returns `undefined` if the member runs on this machine. */
export function describeHostChange({ hosts = [] }: NewMetaStore, name: string): string | undefined {
  const found = hosts.find((one) => one.name === name);
  if (found === undefined) return undefined;
  const {
    host,
    state,
    service = 'its service',
    dataDir = 'its data directory',
    logDir,
    owner,
    hasData,
  } = found;
  const directories = listOf(dataDir, logDir).join(' and ');
  const changes = listOf(
    `stop ${service}`,
    hasData === true && `rename the old data in ${directories} to *.old`,
    hasData === undefined && `rename any old data in ${directories} to *.old`,
    hasData === false ? `install the new data in ${directories}` : 'install the new data',
  );
  const user = owner === undefined ? '' : ` for the user ${owner}`;
  const place =
    state === 'unchecked' ? `On ${host} (${name}), with printed commands` : `On ${host} (${name})`;
  const start = found.isEnabled === false ? 'enable and start' : 'start';
  return `${place}: ${changes.join(', ')}${user}, and ${start} it.`;
}

/** A saved plan may be applied long after its hosts were inspected, and from another machine. */
export function checkHostsStep(
  made: NewMetaStore,
): Step<{ readonly admin: Pick<MetaStoreAdmin, 'inspectHosts'> }> | undefined {
  const placed = listPlaced({ ...made, serving: [] }).map(({ name }) => name);
  const planned = (made.hosts ?? []).filter(({ name, state }) => state === 'ready' && placed.includes(name));
  if (planned.length === 0) return undefined;
  const summarize = ({ name, host, through, service, dataDir, logDir, owner }: MemberHost) =>
    canonicalJson([name, host, through, service, dataDir, logDir, owner].map((value) => value ?? null));
  return {
    name: 'check hosts',
    isReadOnly: true,
    describe: 'Check that the hosts are still set up as this plan says.',
    run: async ({ admin }) => {
      const found = (await admin.inspectHosts()).filter(({ name }) =>
        planned.some((one) => one.name === name),
      );
      const unusable = found.filter(({ obstacle }) => obstacle !== undefined);
      if (unusable.length > 0)
        throw refusal('E_NODE_CONTROL', { message: `Cannot control ${describeObstacles(unusable)}.` });
      const changed = planned.find((one) => !found.map(summarize).includes(summarize(one)));
      if (changed === undefined) return;
      throw refusal('E_PLAN_OUT_OF_DATE', {
        message: `The host, service, directories or user of ${changed.name} have changed since the plan was made.`,
        context: { member: changed.name },
      });
    },
  };
}

/** Refuses to replace a member that has rejoined, or whose empty cluster has been written to, since the plan. */
export function checkMembersStep(
  made: NewMetaStore,
): Step<{ readonly admin: Pick<MetaStoreAdmin, 'observe'> }> | undefined {
  const { hostStates = [], removals = [], serving, replace = [] } = made;
  const affected = hostStates.filter(
    ({ name, state, oldData }) =>
      state !== 'voter' &&
      (removals.some((one) => one.name === name) ||
        (oldData !== undefined && (state === 'own cluster' || replace.includes(name)))),
  );
  if (affected.length === 0) return undefined;
  return {
    name: 'check members',
    isReadOnly: true,
    summary: false,
    describe: 'Check that no member to be replaced has rejoined or gained data since the plan was made.',
    run: async ({ admin }) => {
      for (const cluster of listClusters(await admin.observe())) {
        const isKept = cluster.some(({ name }) => serving.some((member) => member.name === name));
        const changed = cluster.find(({ name, keyCount = 0 }) =>
          affected.some((host) => host.name === name && (isKept || keyCount > (host.keyCount ?? keyCount))),
        );
        if (changed === undefined) continue;
        throw refusal('E_PLAN_OUT_OF_DATE', {
          message: `${changed.name} serves data that it did not serve when the plan was made.`,
          context: { member: changed.name },
        });
      }
    },
  };
}

export function listExpectations(made: NewMetaStore): Expectations {
  const { hostStates = [], digests = [], start } = made;
  const otherVoters = start === 'running' ? undefined : (made.otherVoters ?? []);
  return new Map(
    hostStates.flatMap(({ name, oldData }) => (oldData ? [[name, { oldData, digests, otherVoters }]] : [])),
  );
}
