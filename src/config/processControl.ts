import type { ProcessControl, SshConfig } from './config.ts';
import { pathsIn } from './paths.ts';
import type { EtcdConfigInput } from './schema/metaStore.ts';
import type { RestateConfigInput } from './schema/restate.ts';

/** Applies the defaults of `processControl`, and makes its paths on this machine absolute. */

type Resolve = (path: string) => string;

export function resolveNodeControl(
  { processControl: control = { kind: 'systemd' }, cluster }: RestateConfigInput,
  resolve: Resolve,
): ProcessControl {
  const complete = control.kind === 'kubernetes' ? { namespace: cluster.name, ...control } : control;
  return resolveMemberControl(complete, 'restate-server', resolve);
}

export function resolveMemberControl(
  control: NonNullable<EtcdConfigInput['processControl']>,
  defaultUnit: string,
  resolve: Resolve,
): ProcessControl {
  if (control.kind === 'hooks') return { ...control, directory: resolve('.') };
  if (control.kind === 'docker') return withSsh(control, resolve);
  if (control.kind === 'systemd') return { unit: defaultUnit, ...withSsh(control, resolve) };
  return { ...control, ...pathsIn(control, ['kubeconfig'], resolve) };
}

function withSsh<Control extends { readonly ssh?: SshConfig }>(control: Control, resolve: Resolve): Control {
  if (control.ssh === undefined) return control;
  const ssh = { ...control.ssh, ...pathsIn(control.ssh, ['identityFile', 'configFile'], resolve) };
  return { ...control, ssh };
}
