import { DrError } from '../../../core/errors.ts';
import { EtcdError } from './failures.ts';

/** The server reported success in a form that we do not know. It is alive, and may have executed the request. */
export class UnparsedReply extends EtcdError {
  constructor(endpoint: string, path: string, problem: string) {
    super('lost', 'noGateway', `${endpoint}: vlog-dr cannot parse the reply to ${path} (${problem})`);
  }
}

/**
 * Stops a recovery if such a reply has caused `error`. The recovery would otherwise conclude that a member is
 * lost or that its data is unusable, and continue without that data.
 */
export function throwIfUnparsed(error: unknown): void {
  for (let cause = error; cause instanceof Error; cause = cause.cause)
    if (cause instanceof UnparsedReply)
      throw new DrError('E_UNEXPECTED', {
        message: `${cause.message}. This is not a sign of lost or damaged data.`,
        hint:
          'Check that the address belongs to etcd. If it does, keep all data directories, ' +
          'and report this error together with the version of etcd.',
        cause,
      });
}
