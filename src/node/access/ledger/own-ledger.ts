/**
 * The ledger of a device that checks tokens without a quorum (`link.checkTokensAlone`). Its cache comes from the device's
 * own replica. While a quorum is there, each confirmation first lets that replica catch up.
 */
import { ignoring } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { accessMap, topicOf } from '../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { integer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, isRetryable, parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import { CachedLedger } from './cached-ledger.ts';

/** The wait for a quorum that may have just been lost. Milliseconds. */
const quorumMs = 500;
/** A former validator learns of decisions once a second. */
const replicaMs = 2_500;

export class OwnLedger extends CachedLedger {
  readonly #home: Home;

  constructor(home: Home, parts: Runtime) {
    super(home, parts, '', undefined, home.store.client.replica);
    this.#home = home;
  }

  /** Rejects if a quorum has a change that the replica does not get in time, so that the cache stays unconfirmed. */
  protected override async beforeConfirming(): Promise<void> {
    const { store, coordination } = this.#home;
    const { present, quorum } = coordination.status();
    if (present.length < quorum) return;
    const latest = await lastVersion(store.client, { timeoutMs: quorumMs }).catch(ignoring(isRetryable));
    if (latest === undefined) return;
    await this.client.until({
      topic: topicOf(accessMap),
      deadline: { afterMs: replicaMs, error: isBehind },
      read: async (signal) => (await lastVersion(this.client, { signal })) >= latest || undefined,
    });
  }
}

const lastVersion = async (client: CommandClient, options: OrderingOptions): Promise<number> =>
  parseReply(integer, unwrap(await client.query({ kind: 'map.last', name: accessMap }, options)));

const isBehind = (): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    'This device lacks the latest revocations. It tries again, and gets them from the others.',
  );
