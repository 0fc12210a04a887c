import { isLoopback } from '../system/network.ts';

/** The forms of address that Restate advertises, and that this tool can dial. */
export const ADDRESS_FORMS = 'http://host:port, https://host:port or unix:/path';

/**
 * Strips the trailing slash, which Restate writes and people usually do not, so that each address has one
 * spelling.
 */
export function normalAddress(address: string): string {
  return address.replace(/\/+$/, '');
}

/** Returns the path of a `unix:` address, or `undefined` for any other address. */
export function socketPath(address: string): string | undefined {
  return /^unix:(?:\/\/)?(.+)$/.exec(address)?.[1];
}

/** Checks that an address has one of the `ADDRESS_FORMS`, without credentials or a path. */
export function isDialable(address: string): boolean {
  const path = socketPath(address);
  if (path !== undefined) return path.startsWith('/') && !path.includes('\0');
  if (!URL.canParse(address)) return false;
  const { protocol, username, password, pathname } = new URL(address);
  return /^https?:$/.test(protocol) && username === '' && password === '' && pathname === '/';
}

/** Returns the host of an `http` or `https` address, without the brackets of an IPv6 address. */
export function hostName(address: string): string | undefined {
  if (!/^https?:/i.test(address) || !URL.canParse(address)) return undefined;
  return new URL(address).hostname.replace(/^\[|\]$/g, '');
}

export function isLoopbackAddress(address: string): boolean {
  return isLoopback(hostName(address) ?? '');
}
