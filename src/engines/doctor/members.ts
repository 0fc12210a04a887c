import type { AnyConfig } from '../../config/config.ts';
import { grouped } from '../../core/compare.ts';
import { asFailure } from '../../core/errors.ts';
import { listed, listOf } from '../../core/text.ts';
import { describeObstacles, type MemberHost, type MetaStoreAdmin } from '../metastore/admin.ts';
import { type DoctorCheck, failed, passed, warned } from './result.ts';

const CHECK = "Stopping and starting the MetaStore's members";

/** Inspects each member's host as `force-new-cluster` would. Changes nothing. */
export async function checkMemberHosts(
  config: AnyConfig,
  openAdmin: () => Promise<Pick<MetaStoreAdmin, 'controlledBy' | 'members' | 'inspectHosts'> | undefined>,
): Promise<DoctorCheck[]> {
  const isConfigured = 'processControl' in config.metaStore;
  try {
    const admin = await openAdmin();
    if (admin === undefined) return [];
    const hosts = await admin.inspectHosts();
    if (hosts.length === 0 && !isConfigured) return [];
    return [admin.controlledBy === 'operator' ? judgePrinted(hosts, isConfigured) : judge(admin, hosts)];
  } catch (error) {
    return [failed(CHECK, asFailure(error).message)];
  }
}

function judgePrinted(hosts: readonly MemberHost[], isConfigured: boolean): DoctorCheck {
  const places = grouped(hosts, ({ service, host }) => `${service} on ${host}`);
  const [place, sharing] = [...places].find(([, members]) => members.length > 1) ?? [];
  if (sharing !== undefined)
    return warned(
      CHECK,
      `the printed commands would take ${place} for each of ${listed(sharing.map(({ name }) => name))}. ` +
        'Set `metaStore.processControl`, and the `host`, `unit` or `container` of each member',
    );
  const check = passed(CHECK, 'manual; plans print the commands for each host');
  if (isConfigured) return check;
  const assumes = `systemd runs the MetaStore's members as ${hosts[0]?.service}; if not, set \`metaStore.processControl\``;
  return { ...check, assumes };
}

function judge(admin: Pick<MetaStoreAdmin, 'members'>, hosts: readonly MemberHost[]): DoctorCheck {
  const through = hosts[0]?.through;
  const unusable = hosts.filter(({ obstacle }) => obstacle !== undefined);
  if (unusable.length > 0)
    return failed(CHECK, `cannot control ${describeObstacles(unusable)} through ${through}`);
  const faults = hosts.flatMap(({ name, assumed }) => (assumed?.fault ? `${name}: ${assumed.fault}` : []));
  if (faults.length > 0) return failed(CHECK, faults.join('. '));
  const problems = hosts.flatMap(({ name, service, dataDir, hasData, isEnabled }) => {
    const configured = admin.members.find((member) => member.name === name)?.dataDir ?? dataDir;
    return listOf(
      isEnabled === false && `${service} of ${name} is disabled, so it would not start after a reboot`,
      !hasData && `${name} has no data in ${dataDir}`,
      configured !== dataDir &&
        `${name} keeps its data in ${dataDir}, but the configuration says ${configured}`,
    );
  });
  if (problems.length > 0) return warned(CHECK, problems.join('; '));
  return passed(CHECK, `vlog-dr controls all members through ${through}`);
}
