/** libp2p's own tests of a connection encrypter. */
import type { TLSComponents } from '@libp2p/tls';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { guardedTls } from '../../../src/p2p/libp2p/tls.ts';
import { complianceSuite } from './compliance.ts';

const suite = await complianceSuite(() => import('@libp2p/interface-compliance-tests/connection-encryption'));
const upgrader = { getStreamMuxers: () => new Map() };

suite({
  setup: async (settings) => guardedTls(realClock)({ ...settings, upgrader } as unknown as TLSComponents),
  teardown: async () => undefined,
});
