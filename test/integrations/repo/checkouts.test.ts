/** What is found out before coding agents are set up. */
import { expect, it } from 'vitest';
import { isProxied } from '../../../src/integrations/repo/checkouts.ts';

it('knows whether requests to this machine go to a proxy', () => {
  const proxy = 'http://proxy.example:3128';
  for (const open of [{}, { NO_PROXY: 'x' }, { http_proxy: proxy, NO_PROXY: 'localhost,127.0.0.1' }]) {
    expect(isProxied(open)).toBe(false);
  }
  for (const closed of [{ HTTP_PROXY: proxy }, { all_proxy: proxy, no_proxy: '127.0.0.11' }]) {
    expect(isProxied(closed)).toBe(true);
  }
});
