import { nextCommand } from '../../../core/commandLine.ts';
import { type ConsentFlag, hasConsent, type Risk } from '../../../core/consent.ts';
import {
  type RecoveredRegister,
  SERVICE_KEYS,
  SERVICE_NOUNS,
  type ServiceKey,
} from '../../../core/restate/application/recoveredServices.ts';
import { describeUnrelated } from '../../../core/restate/rebuild/foreignDeployments.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { adviceText, listed, listOf } from '../../../core/text.ts';

/** The consent and the advice for deployments and rules whose only copy is, or was, inside the partitions. */

const COPY = 'node-copy';

export function discardRisk(key: ServiceKey): Risk {
  return { kind: 'accept-loss', subject: SERVICE_NOUNS[key] };
}

/** Returns the registers whose copy in the partitions these consents give up. */
export function listDiscarded(flags: readonly ConsentFlag[]): ServiceKey[] {
  return SERVICE_KEYS.filter((key) => hasConsent(flags, 'accept-loss', SERVICE_NOUNS[key]));
}

export function nameRegisters(keys: readonly ServiceKey[]): string {
  return listed(keys.map((key) => `the ${SERVICE_NOUNS[key]}`));
}

export function describeOnlyCopy({ key, detail, onlyInBackup, unrelated }: RecoveredRegister): string {
  if (unrelated !== undefined)
    return (
      `${describeUnrelated(unrelated)} With \`--accept-loss ${SERVICE_NOUNS[key]}\`, ` +
      'they come into force, and the earlier ones are given up.'
    );
  if (onlyInBackup !== undefined)
    return (
      'Later registrations have replaced the partitions’ copy of the deployments, so anything that was registered ' +
      `between the backup and the rebuild is lost. With \`--accept-loss ${SERVICE_NOUNS[key]}\`, new calls to ` +
      `${listed(onlyInBackup)} go to the deployments of the backup, which may be outdated.`
    );
  return listOf(
    `The partitions have the only copy of the ${SERVICE_NOUNS[key]}, and ${detail}.`,
    `With \`--accept-loss ${SERVICE_NOUNS[key]}\`, they discard it permanently.`,
    key === SCHEMA
      ? 'That includes the Kafka subscriptions, and new calls then go to the deployments of the backup or the ' +
          'metadata store, which may be outdated.'
      : 'You must then set the missing rules again.',
  ).join(' ');
}

/** Says how to avoid the consent for these registers. The sentence begins in lower case. */
export function adviseSaving(
  keys: readonly ServiceKey[],
  found: readonly Pick<RecoveredRegister, 'key' | 'onlyInBackup' | 'unrelated'>[],
): string {
  const { onlyInBackup, unrelated } = found.find(({ key }) => key === SCHEMA && keys.includes(key)) ?? {};
  const services = unrelated ? ['each service'] : onlyInBackup;
  if (services !== undefined)
    return (
      `register the current release of ${listed(services)} with \`restate deployments register URL\`, ` +
      `and run ${adviceText(nextCommand('rebuild-metastore', '--apply'))}`
    );
  const command = nextCommand('rebuild-metastore', '--from-data-dir', COPY, '--apply');
  return (
    `to save ${nameRegisters(keys)}, copy the data directory of a worker node to ./${COPY} on this machine, ` +
    `and run ${adviceText(command)}`
  );
}
