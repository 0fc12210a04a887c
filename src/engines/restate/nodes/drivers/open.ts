import type { KubernetesControl, RestateConfig } from '../../../../config/config.ts';
import type { Clock, Reporter } from '../../../../system/ports.ts';
import type { AddressResolver } from '../../client/dialer.ts';
import { dockerDriver } from './docker.ts';
import { hooksDriver } from './hooks.ts';
import type { NodeDriver } from './nodeDriver.ts';
import { localRunner, sshRunner } from './runner.ts';
import { systemdDriver } from './systemd.ts';

/** What the configured `processControl` provides. Opening it contacts nothing. */
export interface Platform {
  /** Absent if the commands are only printed. */
  readonly driver?: NodeDriver;
  /** Present if the nodes are reached through port-forwards. */
  readonly resolve?: AddressResolver;
  close?(): Promise<void>;
}

interface PlatformContext {
  readonly clock: Clock;
  readonly reporter: Reporter;
}

export async function openPlatform(
  { processControl: control, nodes }: Pick<RestateConfig, 'processControl' | 'nodes'>,
  context: PlatformContext,
): Promise<Platform> {
  if (control.kind === 'hooks') return { driver: hooksDriver(control) };
  if (control.kind === 'kubernetes') return await openKubernetes(control, nodes, context);
  if (control.automatic !== true) return {};
  const { ssh, sudo = false } = control;
  if (control.kind === 'systemd') return { driver: systemdDriver(control, sshRunner(ssh ?? {}, sudo)) };
  return { driver: dockerDriver(ssh === undefined ? localRunner(sudo) : sshRunner(ssh, sudo)) };
}

async function openKubernetes(
  control: KubernetesControl,
  nodes: RestateConfig['nodes'],
  { clock, reporter }: PlatformContext,
): Promise<Platform> {
  if (!control.automatic && !control.portForward) return {};
  // The Kubernetes client is large, so it is loaded only here.
  const [{ KubernetesApi }, { KubernetesDriver }, { PortForwards }] = await Promise.all([
    import('./kubernetes/api.ts'),
    import('./kubernetes/driver.ts'),
    import('./kubernetes/portForward.ts'),
  ]);
  // Without port-forwards, only recoveries call the API. A follower's pod then has no credentials for it.
  const api = new KubernetesApi(control, { isLazy: !control.portForward });
  const forwards = new PortForwards(api, nodes, clock);
  return {
    ...(control.automatic && { driver: new KubernetesDriver({ api, target: control, clock, reporter }) }),
    ...(control.portForward && { resolve: (address: string) => forwards.resolve(address) }),
    close: () => forwards.close(),
  };
}
