import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Emitter } from '../../../src/base/runtime/emitter.ts';
import { Dialer } from '../../../src/p2p/libp2p/dialer.ts';
import { ManualClock } from '../../protocols/store/local-store.ts';

it.each(['during the hello', 'before the hello'])('ends a dial whose time runs out %s', async (when) => {
  const clock = new ManualClock();
  const [connection, outcome] = [Promise.withResolvers<object>(), Promise.withResolvers<object>()];
  const session = {
    peer: createIdentity().id,
    outcome: outcome.promise,
    // In the first case the peer has refused this connection as a duplicate, and the other one never comes.
    handshake: { settled: when === 'during the hello' },
    abort: (why: string) => outcome.resolve({ type: 'lost', why }),
  };
  const dialer = new Dialer({
    clock,
    ownAddresses: () => [],
    dial: () => connection.promise,
    events: new Emitter(() => undefined),
    sessions: { of: () => session, isConnected: () => false },
  } as never);
  let failure: unknown;
  dialer.connect('/ip4/192.0.2.1/tcp/1', { timeoutMs: 100, configured: true }).catch((error: unknown) => {
    failure = error;
  });
  if (session.handshake.settled) connection.resolve({});
  await clock.advance(100);
  connection.resolve({});
  if (session.handshake.settled) outcome.resolve({ type: 'refused', code: 'DUPLICATE' });
  await clock.advance(1);
  expect(failure).toMatchObject({ code: 'PEER_UNREACHABLE' });
});
