import type { AnyConfig } from '../../config/config.ts';
import { asFailure } from '../../core/errors.ts';
import { listOf } from '../../core/text.ts';
import { describeObstacles, type MemberHost, type MetaStoreAdmin } from '../metastore/admin.ts';
import { type DoctorCheck, failed, passed, warned } from './result.ts';

const CHECK = "Stopping and starting the MetaStore's members";

/**
 * Inspects each member's host as `force-new-cluster` would. Changes nothing. There is nothing to check unless
 * the configuration has a `metaStore.processControl`.
 */
export async function checkMemberHosts(
  config: AnyConfig,
  openAdmin: () => Promise<Pick<MetaStoreAdmin, 'controlledBy' | 'members' | 'inspectHosts'> | undefined>,
): Promise<DoctorCheck[]> {
  if (!('processControl' in config.metaStore)) return [];
  try {
    const admin = await openAdmin();
    return admin === undefined ? [] : [judge(admin, await admin.inspectHosts())];
  } catch (error) {
    return [failed(CHECK, asFailure(error).message)];
  }
}

function judge(
  admin: Pick<MetaStoreAdmin, 'controlledBy' | 'members'>,
  hosts: readonly MemberHost[],
): DoctorCheck {
  if (admin.controlledBy === 'operator')
    return passed(CHECK, 'manual; plans print the commands for each host');
  const through = hosts[0]?.through;
  const unusable = hosts.filter(({ obstacle }) => obstacle !== undefined);
  if (unusable.length > 0)
    return failed(CHECK, `cannot control ${describeObstacles(unusable)} through ${through}`);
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
