/** Converts playbooks that were written for 0.1.0: users' files, and the copies saved with runs. */

/** Finding codes that were renamed, with their current names. */
const RENAMED_FINDINGS: Readonly<Record<string, string>> = {
  BACKUP_NONE: 'BACKUP_MISSING',
  EVIDENCE: 'REGISTERS_DIFFER',
  FOREIGN_CLUSTER: 'WRONG_CLUSTER',
  LOG_MARGIN: 'LOGLET_ONE_LOSS_FROM_UNSEALABLE',
  LOG_UNSEALABLE: 'LOGLET_UNSEALABLE',
  METASTORE_SILENT: 'METASTORE_UNREACHABLE',
  NODES_SILENT: 'SERVER_UNREACHABLE',
  NODES_WAITING: 'SERVER_WAITING',
  SCHEMA_NONE: 'SERVICES_NONE',
  SERVER_FOREIGN: 'WRONG_CLUSTER',
};

/**
 * A hidden flag that makes `seal` and `reconfigure` ask for `--lost`, as they did in earlier releases. A
 * playbook step that offers the `--lost` consent relies on this.
 */
export const OFFER_LOST = '--offer-lost';

interface PlaybookParts {
  readonly drivers: readonly string[];
  readonly steps: readonly object[];
}

/**
 * Takes a playbook that has passed its schema. A playbook for the current release is returned with the same
 * content.
 */
export function upgradePlaybook<Playbook extends PlaybookParts>(playbook: Playbook): Playbook {
  const renamed = mapFindings(playbook, (code) => [RENAMED_FINDINGS[code] ?? code]);
  // Earlier releases reported a sealed Restate log as LOG_NOT_WRITABLE. A playbook is assumed to expect that
  // only if it also uses a finding code that has been renamed.
  const expectsOneCode =
    JSON.stringify(renamed) !== JSON.stringify(playbook) && !playbook.drivers.includes('native');
  const upgraded = expectsOneCode
    ? mapFindings(renamed, (code) => (code === 'LOG_NOT_WRITABLE' ? [code, 'LOG_STUCK_SEALED'] : [code]))
    : renamed;
  return { ...upgraded, steps: upgraded.steps.map(upgradeStep) };
}

function mapFindings<T>(playbook: T, replace: (code: string) => string[]): T {
  return JSON.parse(JSON.stringify(playbook), (key, value) => {
    // Under `answer` the keys are step ids, and a step may be called `finding`.
    const isCodes = key === 'finding' && Array.isArray(value) && value.every((one) => /^[A-Z_]+$/.test(one));
    return isCodes ? [...new Set(value.flatMap(replace))] : value;
  });
}

function upgradeStep(step: { readonly command?: string; readonly consents?: object }): object {
  const { command = '', consents = {} } = step;
  const words = command.split(/\s+/);
  const givesUpNodes =
    (words[0] === 'seal' && 'lost' in consents) ||
    (words[0] === 'reconfigure' && ('lost' in consents || 'accept-loss' in consents));
  return givesUpNodes && !words.includes(OFFER_LOST)
    ? { ...step, command: `${command} ${OFFER_LOST}` }
    : step;
}
