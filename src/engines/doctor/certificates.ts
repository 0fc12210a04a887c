import { type CertificateValidity, expiresSoon } from '../../core/certificates.ts';
import { momentText, plural } from '../../core/text.ts';
import { type DoctorCheck, failed, passed, warned } from './result.ts';

/** Reports each certificate that has expired or will expire soon, or else the next one to expire. */
export function checkCertificates(certificates: readonly CertificateValidity[], now: number): DoctorCheck[] {
  const [next] = certificates.toSorted((a, b) => a.until - b.until);
  if (next === undefined) return [];
  const expiring = certificates.filter((certificate) => expiresSoon(certificate, now));
  if (expiring.length === 0) {
    const count = plural(certificates.length, 'certificate');
    return [
      passed('Certificates', `${count}; the next to expire is ${next.source}, at ${momentText(next.until)}`),
    ];
  }
  const advice = 'Renew it. Running vlog-dr processes reload their certificate files without a restart.';
  return expiring.map(({ source, until }) =>
    until <= now
      ? failed(`Certificate of ${source}`, `expired at ${momentText(until)}. ${advice}`)
      : warned(`Certificate of ${source}`, `expires at ${momentText(until)}. ${advice}`),
  );
}
