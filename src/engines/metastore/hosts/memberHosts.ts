import { DrError } from '../../../core/errors.ts';
import type { Runtime } from '../../../system/ports.ts';
import type { Wait } from '../../hosts/wait.ts';
import type { Expectation, Expectations, MemberHost, SurvivorSource } from '../admin.ts';
import type { NewData } from './product.ts';

/**
 * Acts on members that run on other machines. A member is replaced in three steps: stop its service, run
 * `installScript`, and enable and start the service. Either a driver carries them out, or the operator
 * runs a script.
 *
 * The service keeps its settings. etcd and ZooKeeper take their identity from their data, so the member comes
 * back into the new cluster after every reboot.
 */
export interface MemberHosts {
  readonly controlledBy: 'tool' | 'operator';
  /** Returns one entry for each member. It changes nothing. */
  inspect(): Promise<readonly MemberHost[]>;
  /** Copies a member's data into a new directory. Absent if vlog-dr cannot reach the hosts. */
  fetch?(name: string, to: string): Promise<void>;
  /**
   * Copies those of the named programs that a member has into a new directory. Returns `false` if the members
   * have no programs that could run on this machine.
   */
  fetchPrograms?(names: readonly string[], to: string): Promise<boolean>;
  /**
   * Returns the new location of the old data, if there was any and vlog-dr moved it. It is idempotent within a
   * run, and does not wait for the member to serve.
   */
  replace(name: string, data: NewData, run: HostRun): Promise<string | undefined>;
  /** How to wait for a member after `replace`. */
  patience(name: string): Pick<Wait, 'forMs' | 'diagnose' | 'advice'>;
}

export interface HostRun {
  readonly runId: string;
  /** The run's directory on this machine. */
  readonly dir: string;
  readonly expected?: Expectations | undefined;
}

/** Data that the plan does not mention is unexpected, so it is never set aside unseen. */
export function findExpectation({ expected }: HostRun, name: string): Expectation {
  return expected?.get(name) ?? { oldData: 'unexpected', digests: [] };
}

export interface MemberHostsOptions extends Runtime {
  /** Whether a server answers at the member's client address. */
  answers(name: string): Promise<boolean>;
}

export function listMembersWithData(
  hosts: readonly MemberHost[],
  members: readonly { readonly name: string }[],
): SurvivorSource[] {
  const found = hosts.filter(
    ({ name, hasData }) => hasData && members.some((member) => member.name === name),
  );
  return found.map(({ name }) => ({ origin: 'member', name }));
}

export function findMember<Member extends { readonly name: string }>(
  members: readonly Member[],
  name: string,
): Member {
  const member = members.find((one) => one.name === name);
  if (member !== undefined) return member;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `The plan names the member ${name}, which is no longer in the configuration. That member was not changed.`,
  });
}
