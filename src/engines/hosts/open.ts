import type { KubernetesControl, ProcessControl } from '../../config/config.ts';
import type { Runtime } from '../../system/ports.ts';
import { dockerDriver } from './docker.ts';
import { dockerMemberDriver } from './dockerMember.ts';
import type { HostDriver, HostedServer, MemberDriver } from './driver.ts';
import { hooksDriver } from './hooks.ts';
import { localRunner, SshSharing, sshRunner } from './runner.ts';
import { systemdDriver } from './systemd.ts';

export interface HostContext extends Runtime {
  /** Aborted when the process is asked to end. */
  readonly interrupt?: AbortSignal;
}

/** What the configured `processControl` provides. Opening it contacts nothing. */
export interface Platform {
  /** Absent if the commands are only printed. */
  readonly driver?: HostDriver;
  /** Present if the servers are reached through port-forwards. It returns the address to dial. */
  readonly resolve?: (advertised: string) => Promise<string | undefined>;
  close?(): Promise<void>;
}

/** Opens the driver for Restate's nodes. */
export async function openPlatform(
  { processControl: control, nodes }: { processControl: ProcessControl; nodes: readonly HostedServer[] },
  context: HostContext,
): Promise<Platform> {
  if (control.kind === 'hooks') return { driver: hooksDriver(control) };
  if (control.kind === 'kubernetes') return await openKubernetes(control, nodes, context);
  if (control.automatic !== true) return {};
  const { ssh, sudo = false } = control;
  if (control.kind === 'systemd') return { driver: systemdDriver(control, sshRunner(ssh ?? {}, sudo)) };
  return { driver: dockerDriver(ssh === undefined ? localRunner(sudo) : sshRunner(ssh, sudo)) };
}

/** Opens the driver for the members of a MetaStore. */
export async function openMemberDriver(control: ProcessControl, context: HostContext): Promise<MemberDriver> {
  if (control.kind === 'hooks') return hooksDriver(control);
  if (control.kind !== 'kubernetes') {
    const { ssh, sudo = false } = control;
    const overSsh = sshRunner(ssh ?? {}, sudo, new SshSharing());
    if (control.kind === 'systemd') return systemdDriver(control, overSsh);
    return dockerMemberDriver(control, ssh === undefined ? localRunner(sudo) : overSsh);
  }
  const [{ KubernetesApi }, { KubernetesMemberDriver }] = await Promise.all([
    import('./kubernetes/api.ts'),
    import('./kubernetes/memberDriver.ts'),
  ]);
  const api = await KubernetesApi.open(control, { isLazy: true, interrupt: context.interrupt });
  return new KubernetesMemberDriver({ ...context, api, target: control }, control.helperImage);
}

async function openKubernetes(
  control: KubernetesControl,
  nodes: readonly HostedServer[],
  { clock, reporter, interrupt }: HostContext,
): Promise<Platform> {
  if (!control.automatic && !control.portForward) return {};
  // The Kubernetes client is large, so it is loaded only here.
  const [{ KubernetesApi }, { KubernetesDriver }, { PortForwards }] = await Promise.all([
    import('./kubernetes/api.ts'),
    import('./kubernetes/driver.ts'),
    import('./kubernetes/portForward.ts'),
  ]);
  // Without port-forwards, only recoveries call the API. A follower's pod then has no credentials for it.
  const api = await KubernetesApi.open(control, { isLazy: !control.portForward, interrupt });
  const forwards = new PortForwards(api, nodes, clock);
  return {
    ...(control.automatic && { driver: new KubernetesDriver({ api, target: control, clock, reporter }) }),
    ...(control.portForward && { resolve: (address: string) => forwards.resolve(address) }),
    close: () => forwards.close(),
  };
}
