import type { HooksControl } from '../../config/config.ts';
import { scriptText } from '../../core/commandLine.ts';
import { PortError } from '../../core/errors.ts';
import type { HostedServer, MemberDriver } from './driver.ts';
import { asInput, OUTPUT_BEGINS, requireSuccess, runProgram, runStreamedShell } from './program.ts';
import { serverHost } from './runner.ts';

type Hook = 'status' | 'stop' | 'start' | 'shell';

/**
 * Runs the user's own commands. They learn about the server from environment variables, so nothing is ever
 * quoted.
 */
export function hooksDriver(control: HooksControl): MemberDriver {
  const options = (server: HostedServer, stop = '') => ({
    cwd: control.directory,
    env: {
      VLOG_DR_NODE: server.name,
      VLOG_DR_NODE_HOST: serverHost(server),
      VLOG_DR_NODE_DATA_DIR: server.dataDir ?? '',
      VLOG_DR_STOP: stop,
    },
  });
  const run = async (hook: Hook, server: HostedServer, more: { input?: string; stop?: string } = {}) => {
    const outcome = await runProgram(control[hook], {
      ...options(server, more.stop),
      input: more.input ?? '',
    });
    return requireSuccess(`the ${hook} hook`, outcome);
  };
  const start = async (server: HostedServer): Promise<void> => {
    await run('start', server);
  };
  return {
    name: 'the configured hooks',
    async state(server) {
      const answer = (await run('status', server)).trim().split('\n').at(-1);
      if (answer === 'running' || answer === 'stopped') return answer;
      const subject = 'the status hook';
      if (answer === 'unreachable')
        throw new PortError('unavailable', { subject, message: 'the host is unreachable' });
      throw new PortError('corrupt', {
        subject,
        message: 'its last line must be `running`, `stopped` or `unreachable`',
      });
    },
    async stop(server, how) {
      await run('stop', server, { stop: how === 'in order' ? 'graceful' : 'immediate' });
    },
    start,
    enable: start,
    runScript: (server, script) => run('shell', server, { input: asInput(script) }),
    async transfer(server, script, streams) {
      const subject = 'the shell hook';
      const command = scriptText(['sh', '-c', script]);
      const outcome = await runStreamedShell(control.shell, command, streams, options(server));
      if (requireSuccess(subject, outcome).endsWith(`${OUTPUT_BEGINS}\n`)) return;
      throw new PortError('outcomeUnknown', { subject, message: 'it did not run the script' });
    },
    describe: async () => ({ label: 'the service', configured: [], running: [] }),
  };
}
