import type { HooksControl } from '../../../../config/config.ts';
import { PortError } from '../../../../core/errors.ts';
import type { NodeLocation } from '../../cluster.ts';
import type { NodeDriver } from './nodeDriver.ts';
import { asInput, nodeHost, requireSuccess, runProgram } from './runner.ts';

type Hook = 'status' | 'stop' | 'start' | 'shell';

/**
 * Runs the user's own commands. They learn about the node from environment variables, so nothing is ever
 * quoted.
 */
export function hooksDriver(control: HooksControl): NodeDriver {
  const run = async (hook: Hook, node: NodeLocation, more: { input?: string; stop?: string } = {}) => {
    const env = {
      VLOG_DR_NODE: node.name,
      VLOG_DR_NODE_HOST: nodeHost(node),
      VLOG_DR_NODE_DATA_DIR: node.dataDir ?? '',
      VLOG_DR_STOP: more.stop ?? '',
    };
    const outcome = await runProgram(control[hook], { env, input: more.input ?? '', cwd: control.directory });
    return requireSuccess(`the ${hook} hook`, outcome);
  };
  return {
    name: 'the configured hooks',
    async state(node) {
      const answer = (await run('status', node)).trim().split('\n').at(-1);
      if (answer === 'running' || answer === 'stopped') return answer;
      const subject = 'the status hook';
      if (answer === 'unreachable')
        throw new PortError('unavailable', { subject, message: 'the host is unreachable' });
      throw new PortError('corrupt', {
        subject,
        message: 'its last line must be `running`, `stopped` or `unreachable`',
      });
    },
    async stop(node, how) {
      await run('stop', node, { stop: how === 'in order' ? 'graceful' : 'immediate' });
    },
    async start(node) {
      await run('start', node);
    },
    runScript: (node, script) => run('shell', node, { input: asInput(script) }),
  };
}
