import type { SystemdControl } from '../../../../config/config.ts';
import { ignorePortError, PortError } from '../../../../core/errors.ts';
import type { NodeLocation } from '../../cluster.ts';
import type { NodeDriver } from './nodeDriver.ts';
import type { Runner } from './runner.ts';

/** The `systemctl` command for a node's unit. */
export function systemctl(control: SystemdControl, node: NodeLocation, ...args: string[]): string[] {
  const unit = node.unit ?? control.unit;
  const endOfOptions = unit.startsWith('-') ? ['--'] : [];
  return ['systemctl', ...(control.userUnit ? ['--user'] : []), ...args, ...endOfOptions, unit];
}

export function systemdDriver(control: SystemdControl, run: Runner): NodeDriver {
  const ask = (node: NodeLocation, ...args: string[]) => run(node, systemctl(control, node, ...args));
  const state: NodeDriver['state'] = async (node) => {
    const output = await ask(node, 'show', '--property=LoadState,ActiveState,MainPID');
    const property = (name: string) => new RegExp(`^${name}=(.*)$`, 'm').exec(output)?.[1] ?? '';
    // systemd reports a unit that does not exist as inactive.
    if (!['loaded', 'masked'].includes(property('LoadState')))
      throw new PortError('notFound', {
        subject: `unit ${node.unit ?? control.unit}`,
        message: `systemd has not loaded it (LoadState=${property('LoadState')})`,
      });
    // A unit that waits for an automatic restart is `activating`, so it counts as running.
    const isInactive = ['inactive', 'failed'].includes(property('ActiveState'));
    return isInactive && property('MainPID') === '0' ? 'stopped' : 'running';
  };
  return {
    name: 'systemd over ssh',
    state,
    async stop(node, how) {
      if (how === 'at once') {
        // Queue the stop job first, so that `Restart=always` does not apply to the kill.
        await ask(node, 'stop', '--no-block');
        // The kill fails if the node has already exited.
        await ignorePortError(() => ask(node, 'kill', '--signal=SIGKILL'));
      }
      await ask(node, 'stop');
    },
    async start(node) {
      // A node that failed repeatedly has reached its start limit. The reset fails if systemd has unloaded
      // the unit.
      await ignorePortError(() => ask(node, 'reset-failed'));
      await ask(node, 'start');
    },
    runScript: (node, script) => run(node, ['sh', '-c', script]),
  };
}
