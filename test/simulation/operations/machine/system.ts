/** Time, randomness, names and signatures, as the running process sees them. */
import * as realCrypto from 'node:crypto';
import * as realDns from 'node:dns/promises';
import * as realOs from 'node:os';
import * as realZlib from 'node:zlib';
import { inPlaceOf } from './files.ts';
import { current, present } from './running.ts';

const randomBytes = (length: number): Buffer => Buffer.from(current().machine.world.rng.bytes(length));

const publicKeys = new WeakMap<realCrypto.KeyObject, Buffer>();

/** Ed25519 would take most of the time. No host here is malicious, so a hash of signer and bytes is enough. */
function signature(bytes: Uint8Array, key: realCrypto.KeyObject): Buffer {
  if (!publicKeys.has(key)) publicKeys.set(key, Buffer.from(key.export({ format: 'jwk' }).x!));
  return realCrypto.hash('sha512', Buffer.concat([publicKeys.get(key)!, bytes]), 'buffer');
}

/** Answers a moment later, as the thread pool does. */
const inPool = <T>(result: T, done: (error: null, result: T) => void): void =>
  void current().after(0.1, () => done(null, result));

/** PKCS #8 header of an Ed25519 private key (RFC 8410). */
const pkcs8Header = Buffer.from('302e020100300506032b657004220420', 'hex');

export const crypto = {
  ...realCrypto,
  randomBytes,
  generateKeyPairSync() {
    const key = Buffer.concat([pkcs8Header, randomBytes(32)]);
    return { privateKey: realCrypto.createPrivateKey({ key, format: 'der', type: 'pkcs8' }) };
  },
  sign: (_: null, bytes: Uint8Array, key: realCrypto.KeyObject) => signature(bytes, key),
  verify(_: null, bytes: Uint8Array, key: realCrypto.KeyObject, signed: Uint8Array, done?: () => void) {
    const isGood = signature(bytes, key).equals(signed);
    return done === undefined ? isGood : inPool(isGood, done);
  },
};

/** Earlier commits pass no options before the callback. */
const callbackIn = (rest: readonly unknown[]) => rest.at(-1) as () => void;

export const zlib = {
  ...realZlib,
  gzip: (bytes: Uint8Array, ...rest: unknown[]) => inPool(realZlib.gzipSync(bytes, { level: 1 }), callbackIn(rest)),
  gunzip: (bytes: Uint8Array, ...rest: unknown[]) => inPool(realZlib.gunzipSync(bytes), callbackIn(rest)),
};

export const os = inPlaceOf(realOs, {
  hostname: () => current().machine.name,
  homedir: () => '/home/quorate',
  availableParallelism: () => 2,
  networkInterfaces: () => ({
    lo: [{ address: '127.0.0.1', family: 'IPv4', internal: true }],
    eth0: [{ address: current().machine.ownIp, family: 'IPv4', internal: false }],
  }),
});

export const dns = inPlaceOf(realDns, {
  async lookup(name: string, options?: { all?: boolean }) {
    const process = current();
    await process.sleep(1);
    const found = process.machine.world.resolve(name).map((address) => ({ address, family: 4 }));
    if (found.length === 0) throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' });
    return options?.all ? found : found[0];
  },
});

/** Replaces the timers, clocks and randomness of this thread, for good. */
export function replaceGlobals(): void {
  const cancel = (timer?: { cancel(): void }): void => timer?.cancel();
  Object.assign(globalThis, {
    setTimeout: (fire: () => void, ms = 1) => current().after(Math.max(1, ms), fire),
    setImmediate: (fire: () => void) => current().after(0, fire),
    setInterval(fire: () => void, ms: number) {
      const tick = (): void => {
        timer = current().after(ms, tick);
        fire();
      };
      let timer = current().after(ms, tick);
      return { cancel: () => timer.cancel() };
    },
    clearTimeout: cancel,
    clearInterval: cancel,
  });
  performance.now = () => present.world!.now;
  Date.now = () => {
    const { clock, running } = present.world!;
    return Math.floor((running.getStore()?.machine ?? clock).wallNow());
  };
  Math.random = () => current().machine.world.rng.float();
  Object.defineProperty(process, 'pid', { get: () => current().pid });
}
