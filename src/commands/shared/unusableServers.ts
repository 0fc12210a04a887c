import type { ErrorCode, ExitCode } from '../../core/errorCatalogue.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { describeUnusableServers } from '../../engines/doctor/unusable.ts';
import type { App } from './app.ts';

/**
 * A plan treats a server that it cannot examine as unreachable, which is safe. However, its advice would then be to
 * start or replace a server that is running. If a recovery cannot proceed, this names such servers instead.
 */

const FOR_MISSING_SERVERS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'E_UNREACHABLE',
  'E_UNSEALABLE',
  'E_NO_ADMISSIBLE_NODESET',
  'E_STILL_NEEDED',
  'E_POSITIONS_LOST',
  'E_NOT_RESTORABLE',
  'E_CONSENT_MISSING',
  'E_METASTORE_UNAVAILABLE',
]);

const ADVICE = 'Remove that cause, and run `vlog-dr assess`. If a server cannot be repaired, stop it.';

export async function withUnusableServers(
  app: App,
  recovery: Promise<ExitCode>,
  isPlanOnly: boolean,
): Promise<ExitCode> {
  const describe = () =>
    app.connectAny().then(
      (connection) => describeUnusableServers(connection, app.clock),
      () => undefined,
    );
  try {
    const exit = await recovery;
    const unusable = isPlanOnly && exit !== EXIT.done ? await describe() : undefined;
    if (unusable !== undefined) app.reporter.warn(`${unusable} Do not apply this plan yet. ${ADVICE}`);
    return exit;
  } catch (error) {
    if (!(error instanceof DrError) || !FOR_MISSING_SERVERS.has(error.code)) throw error;
    const unusable = await describe();
    if (unusable === undefined) throw error;
    throw new DrError(error.code === 'E_POSITIONS_LOST' ? 'E_SERVER_ALIVE' : error.code, {
      message: `${unusable} ${error.message}`,
      hint: ADVICE,
      context: error.context,
      cause: error,
    });
  }
}
