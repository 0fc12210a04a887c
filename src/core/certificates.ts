import { DAY_MS } from './quantities.ts';

/** The period in which a certificate is valid, in milliseconds since 1970. */
export interface CertificateValidity {
  /** The file that holds the certificate, or the address of the server that presents it. */
  readonly source: string;
  readonly from: number;
  readonly until: number;
}

/**
 * Whether the certificate is in the last fifth of its lifetime, and has less than 30 days left. Automatic
 * renewal usually happens earlier, so a short-lived certificate causes a warning only if that has failed.
 */
export function expiresSoon({ from, until }: CertificateValidity, now: number): boolean {
  return until - now < Math.min(30 * DAY_MS, (until - from) / 5);
}
