/** The encryption protocols that a node offers, in order of preference. */

import type { ConnectionEncrypter, Startable } from '@libp2p/interface';
import type { TLSComponents } from '@libp2p/tls';
import { whenSettled } from '../../base/catching.ts';
import { type Clock, realClock, type Timer } from '../../base/runtime/clock.ts';
import { hasLibp2pTls } from '../../base/runtimes.ts';
import { guardedEncryption, loadedWhenUsed } from './encrypters.ts';
import { withoutEmptyFrames } from './noise-frames.ts';

/**
 * A node starts without TLS, which has 250 modules, but loads it after this time even if no peer has come. Much later,
 * the package may have been replaced, or the process may have no file descriptor left.
 */
const loadTlsAfterMs = 1_000;

function tls(clock: Clock): (components: TLSComponents) => ConnectionEncrypter & Startable {
  const load = async () => {
    // `@peculiar/x509` needs this polyfill as it loads, and Jest does not load packages in the order of their imports.
    await import('reflect-metadata');
    return (await import('./tls.ts')).guardedTls(clock);
  };
  const create = guardedEncryption(loadedWhenUsed('/tls/1.0.0', load));
  return (components) => {
    let timer: Timer | undefined;
    let loading: Promise<unknown> | undefined;
    return {
      ...create(components),
      start() {
        timer = realClock.after(loadTlsAfterMs, () => {
          loading = whenSettled(load()); // Each connection reports the failure.
        });
      },
      async stop() {
        timer?.cancel();
        await loading;
      },
    };
  };
}

/** For peers without libp2p's TLS: pages in a browser, Deno, and Yarn's Plug'n'Play. */
const noise = loadedWhenUsed('/noise', async () => (await import('@libp2p/noise')).noise());

export const encryptions = (clock: Clock) => [
  ...(hasLibp2pTls() ? [tls(clock)] : []),
  guardedEncryption(withoutEmptyFrames(noise)),
];
