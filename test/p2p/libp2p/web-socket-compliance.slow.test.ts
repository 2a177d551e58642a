import { createRequire } from 'node:module';
import { yamux } from '@libp2p/yamux';
import { WebSockets } from '@multiformats/multiaddr-matcher';
import { afterAll } from 'vitest';
import { ConnectionTracker } from '../../../src/p2p/libp2p/connection.ts';
import { webSocketTransport } from '../../../src/p2p/libp2p/stock-transports.ts';
import { TransportGuard } from '../../../src/p2p/libp2p/transport.ts';
import { complianceSuite } from './compliance.ts';

const suite = await complianceSuite(() => import('@libp2p/interface-compliance-tests/transport'));

// This suite calls two more of chai's properties, as in `to.be.empty()`.
const { Assertion }: Chai.ChaiStatic = createRequire(import.meta.url)('aegir');
for (const name of ['empty', 'rejected']) {
  const property = Object.getOwnPropertyDescriptor(Assertion.prototype, name) as PropertyDescriptor;
  Reflect.deleteProperty(Assertion.prototype, name);
  Assertion.addMethod(name, property.get as () => unknown);
  // The other suites may run next in this worker.
  afterAll(() => void Object.defineProperty(Assertion.prototype, name, property));
}

const guard = new TransportGuard({
  tracker: new ConnectionTracker(),
  keyed: false,
  ownMuxer: (factory) => factory,
  onInbound: () => () => undefined,
  onInboundFailure: () => undefined,
});
const shared = { streamMuxers: [yamux()], connectionMonitor: { enabled: false } };
const listen = ['/ip4/127.0.0.1/tcp/0/ws', '/ip4/127.0.0.1/tcp/0/ws'];

suite({
  setup: async () => ({
    // The guard keeps a dialler's messages within the listener's limit.
    dialer: { ...shared, transports: [guard.guarded(webSocketTransport)] },
    listener: { ...shared, transports: [webSocketTransport], addresses: { listen } },
    dialMultiaddrMatcher: WebSockets,
    listenMultiaddrMatcher: WebSockets,
  }),
  teardown: async () => undefined,
});
