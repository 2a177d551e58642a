import { realClock } from '../../../src/base/runtime/clock.ts';
import { hardenedYamux } from '../../../src/p2p/libp2p/muxer.ts';
import { Allowance } from '../../../src/p2p/limits/allowance.ts';
import { complianceSuite } from './compliance.ts';

const suite = await complianceSuite(() => import('@libp2p/interface-compliance-tests/stream-muxer'));

// The suite negotiates no protocols, says no hello, and opens up to 1,000 streams at once.
const factory = hardenedYamux({ clock: realClock, maxStreams: 1_000 })();

suite({
  setup: async () => ({
    protocol: factory.protocol,
    createStreamMuxer(connection) {
      const muxer = factory.createStreamMuxer(connection);
      muxer.admit(new Allowance(realClock, 1_000, 1_000));
      return muxer;
    },
  }),
  teardown: async () => undefined,
});
