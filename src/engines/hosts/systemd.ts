import type { SystemdControl } from '../../config/config.ts';
import { scriptText } from '../../core/commandLine.ts';
import { ignorePortError, PortError } from '../../core/errors.ts';
import type { HostedServer, MemberDriver, ServerState } from './driver.ts';
import type { StreamingRunner } from './runner.ts';
import {
  describeScript,
  diagnoseScript,
  parseDiagnosis,
  parseService,
  parseState,
  readProperty,
  type UnitCommand,
} from './systemdService.ts';

const SHOW_STATE = ['show', '--property=LoadState,ActiveState,MainPID'];

/** The `systemctl` command for a server's unit. */
function systemctl(control: SystemdControl, server: HostedServer, ...args: string[]): string[] {
  const unit = server.unit ?? control.unit;
  const endOfOptions = unit.startsWith('-') ? ['--'] : [];
  return ['systemctl', ...(control.userUnit ? ['--user'] : []), ...args, ...endOfOptions, unit];
}

export function unitCommand(control: SystemdControl, server: HostedServer): UnitCommand {
  return (...args) => scriptText(systemctl(control, server, ...args));
}

export function systemdDriver(control: SystemdControl, run: StreamingRunner): MemberDriver {
  const command = (server: HostedServer) => unitCommand(control, server);
  const ask = (server: HostedServer, ...args: string[]) => run(server, systemctl(control, server, ...args));
  const runScript = (server: HostedServer, script: string) => run(server, ['sh', '-c', script]);
  const assertLoaded = (server: HostedServer, output: string, accepted: readonly string[]): void => {
    const loadState = readProperty(output, 'LoadState');
    if (accepted.includes(loadState)) return;
    throw new PortError('notFound', {
      subject: `unit ${server.unit ?? control.unit}`,
      message: `systemd has not loaded it (LoadState=${loadState})`,
    });
  };
  const readState = (server: HostedServer, output: string): ServerState => {
    // systemd reports a unit that does not exist as inactive.
    assertLoaded(server, output, ['loaded', 'masked']);
    return parseState(output);
  };
  return {
    name: 'systemd over ssh',
    state: async (server) => readState(server, await ask(server, ...SHOW_STATE)),
    kill: async (server) => readState(server, await runScript(server, killScript(command(server)))),
    async stop(server, how) {
      if (how === 'at once') {
        // Queue the stop job first, so that `Restart=always` does not apply to the kill.
        await ask(server, 'stop', '--no-block');
        // The kill fails if the server has already exited.
        await ignorePortError(() => ask(server, 'kill', '--signal=SIGKILL'));
      }
      await ask(server, 'stop');
    },
    async start(server) {
      // A server that failed repeatedly has reached its start limit. The reset fails if systemd has unloaded
      // the unit.
      await ignorePortError(() => ask(server, 'reset-failed'));
      await ask(server, 'start');
    },
    async enable(server) {
      await runScript(server, enableScript(command(server)));
    },
    runScript,
    async transfer(server, script, streams) {
      await run(server, ['sh', '-c', script], streams);
    },
    async describe(server) {
      const output = await runScript(server, describeScript(command(server)));
      assertLoaded(server, output, ['loaded']);
      return parseService(server.unit ?? control.unit, output);
    },
    diagnose: async (server) => parseDiagnosis(await runScript(server, diagnoseScript(command(server)))),
  };
}

/** Takes the same steps as `stop`, unless the unit is stopped already. It prints the unit's state. */
function killScript(line: UnitCommand): string {
  return `state=$(${line(...SHOW_STATE)}) || exit
has() { printf '%s\\n' "$state" | grep -Eqx "$1"; }
if has 'ActiveState=(inactive|failed)' && has MainPID=0; then printf '%s\\n' "$state"; exit; fi
${line('stop', '--no-block')} || exit
${line('kill', '--signal=SIGKILL')} 2>/dev/null
${line('stop')} && ${line(...SHOW_STATE)}`;
}

/** `enable --now` is not used, because it does not start a unit that wraps an init script. */
function enableScript(line: UnitCommand): string {
  // Enabling reloads systemd, which is slow. `is-enabled` also succeeds for a unit that is enabled only until
  // the next boot.
  const enable = `[ "$(${line('is-enabled')} 2>/dev/null)" = enabled ] || ${line('enable')}`;
  return `${line('reset-failed')} 2>/dev/null; ${enable} && ${line('start', '--no-block')}`;
}
