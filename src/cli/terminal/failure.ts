import { ERROR_CATALOGUE, type ErrorCode } from '../../core/errorCatalogue.ts';
import {
  DrError,
  isPortError,
  messageOf,
  NotAdmin,
  NotOffered,
  type PortError,
  UnknownVersion,
  UnsuitableStore,
} from '../../core/errors.ts';
import { REGISTER_DAMAGED } from '../../log/client/chainView.ts';
import { isFileError } from '../../system/durableFile.ts';
import { originOf, type Part } from '../../system/origin.ts';
import type { Typed } from '../app.ts';
import { pasteable } from '../typed.ts';
import { fitted, paint, type Terminal } from './terminal.ts';

/**
 * Formats an error for the operator: what happened, the state of the data, and what to do next. Verbose
 * output adds the causes.
 */
export function failureText(
  error: DrError,
  terminal: Terminal,
  { isVerbose, typed }: { readonly isVerbose: boolean; readonly typed: Typed },
): string {
  const format = (text: string) => fitted(pasteable(text, typed), terminal);
  const lines = [
    `${paint(terminal, 'red', error.code)}: ${paint(terminal, 'bold', error.title)}`,
    ...error.message.split('\n').map((line) => format(`  ${line}`)),
    format(`${paint(terminal, 'cyan', 'next')}: ${error.hint}`),
  ];
  if (isVerbose) lines.push(...causes(error));
  return `${lines.join('\n')}\n`;
}

/** Formats an error for `--json`. */
export function failureDocument(error: DrError): object {
  const { code, title, message, hint, context } = error;
  return { error: { code, title, message, hint, context } };
}

function causes(error: Error): string[] {
  const lines: string[] = [];
  for (let cause: unknown = error, depth = 0; cause instanceof Error && depth < 10; depth += 1) {
    lines.push(...(cause.stack ?? String(cause)).split('\n').map((line) => `  ${line}`));
    cause = cause.cause;
    if (cause !== undefined) lines.push('caused by');
  }
  return lines;
}

/** Converts any thrown value to an error from the catalogue. */
export function toDrError(error: unknown): DrError {
  if (error instanceof DrError) return error;
  if (isPortError(error)) return fromPort(error);
  if (error instanceof Error && error.name === 'AbortError') {
    return new DrError('E_INTERRUPTED', {
      message: 'The command was interrupted. Everything that it acknowledged remains in effect.',
      cause: error,
    });
  }
  if (isFileError(error)) return fromSystem(String(error.code), error);
  return new DrError('E_UNEXPECTED', {
    message: `${messageOf(error)}. It is unknown how far the command got, but it is safe to run it again.`,
    cause: error,
  });
}

/** Makes the hint of a usage error point to the help of the command that was typed. */
export function withHelpHint(command: string, error: DrError): DrError {
  if (error.code !== 'E_USAGE') return error;
  const { message, context } = error;
  const hint = error.hint === ERROR_CATALOGUE.E_USAGE.hint ? `See \`vlog-dr${command} --help\`.` : error.hint;
  return new DrError('E_USAGE', { message, hint, context, cause: error });
}

/**
 * Cluster ids are part of stored keys and digests, so their case cannot be normalized. An operator who
 * compares two ids by eye would miss that difference.
 */
export function withCaseHint(error: DrError): DrError {
  if (error.code !== 'E_WRONG_CLUSTER') return error;
  const { message, context } = error;
  const [found, configured] = [context.found ?? context.held, context.configured ?? context.asked];
  if (typeof found !== 'string' || typeof configured !== 'string') return error;
  if (found === configured || found.toLowerCase() !== configured.toLowerCase()) return error;
  const hint = `The two ids differ only in upper and lower case. Set \`cluster.id\` to ${found}.`;
  return new DrError(error.code, { message, hint, context, cause: error });
}

function fromPort(error: PortError): DrError {
  const code = codeOf(error);
  return new DrError(code, {
    message: `${error.message}. ${describeEffect(error)}`,
    ...(code === 'E_CORRUPT' && originOf(error) === 'metaStore' && { hint: REGISTER_DAMAGED }),
    ...(error.hint !== undefined && { hint: error.hint }),
    context: { subject: error.subject, failure: error.failure },
    cause: error,
  });
}

function codeOf(error: PortError): ErrorCode {
  if (error instanceof NotAdmin) return 'E_UNREACHABLE';
  if (error instanceof NotOffered) return 'E_VERSION_TOO_OLD';
  if (error instanceof UnknownVersion) return 'E_UNKNOWN_VERSION';
  if (error instanceof UnsuitableStore) return 'E_REPOSITORY_UNSAFE';
  switch (error.failure) {
    case 'unavailable':
      return UNAVAILABLE[originOf(error) ?? 'logServer'];
    case 'denied':
      return 'E_DENIED';
    case 'corrupt':
      return 'E_CORRUPT';
    case 'outcomeUnknown':
      return 'E_OUTCOME_UNKNOWN';
    case 'notFound':
      // For a repository, this means that the bucket does not exist. A missing object is a normal result and
      // is not thrown.
      return originOf(error) === 'repository' ? 'E_REPOSITORY_UNAVAILABLE' : 'E_UNEXPECTED';
    case 'conflict':
      return 'E_UNEXPECTED';
  }
}

const UNAVAILABLE = {
  logServer: 'E_UNREACHABLE',
  metaStore: 'E_METASTORE_UNAVAILABLE',
  repository: 'E_REPOSITORY_UNAVAILABLE',
} as const satisfies Record<Part, ErrorCode>;

function describeEffect({ failure }: PortError): string {
  if (failure === 'outcomeUnknown')
    return 'The last step may or may not have taken effect; all earlier steps did.';
  return failure === 'corrupt' ? 'The damaged data was not used.' : 'That request had no effect.';
}

function fromSystem(reason: string, cause: unknown): DrError {
  const path = cause instanceof Error && 'path' in cause ? String(cause.path) : 'A file or an address';
  if (reason === 'EADDRINUSE') {
    return new DrError('E_USAGE', {
      message: 'The address is in use by another process. Nothing was started.',
      hint: 'Choose another port.',
      cause,
    });
  }
  return new DrError('E_DISK', {
    message: `${path} cannot be used (${reason}). Existing data is unchanged.`,
    context: { reason },
    cause,
  });
}
