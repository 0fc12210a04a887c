import { expect, test } from 'vitest';
import { findProxy } from '../../../src/system/proxy.ts';

test.each([
  ['https://store.test', '', true],
  ['https://localhost:9000', '', false],
  ['https://127.0.0.2', '', false],
  ['https://[::1]:9000', '', false],
  ['https://store.test', '*', false],
  ['https://a.store.test', 'other.test, Store.Test', false],
  ['https://a.store.test', '.store.test', false],
  ['https://a.store.test', '*.store.test', false],
  ['https://mystore.test', 'store.test', true],
  ['https://store.test', 'store.test:443', false],
  ['https://store.test:9000', 'store.test:443', true],
  ['https://192.0.2.7', '192.0.2.0/24', false],
  ['https://192.0.2.7', '192.0.2.0/30,192.0.2.0/99,2.7', true],
  ['https://[2001:db8::1]', '2001:db8::1', false],
  ['https://[2001:db8::1]', '2001:db8::/32', false],
])('%s with NO_PROXY="%s" uses the proxy: %s', (url, NO_PROXY, isProxied) => {
  const proxy = findProxy(url, { HTTPS_PROXY: 'proxy.test:3128', NO_PROXY });
  expect(proxy?.href).toBe(isProxied ? 'http://proxy.test:3128/' : undefined);
});

test('each scheme has its own variable', () => {
  expect(findProxy('https://store.test', { HTTP_PROXY: 'http://proxy.test' })).toBeUndefined();
  expect(findProxy('http://store.test', { http_proxy: 'http://proxy.test' })?.host).toBe('proxy.test');
});

test('rejects a proxy that does not speak HTTP, without showing its password', () => {
  const find = () => findProxy('https://store.test', { HTTPS_PROXY: 'socks5://user:secret@proxy.test' });
  expect(find).toThrow(/^connect to store.test: HTTPS_PROXY is not the address of an HTTP proxy\.?$/);
});
