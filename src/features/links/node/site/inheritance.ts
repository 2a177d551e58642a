/**
 * Brings the link and the unsent messages of each group that this device has left into the group that it follows now.
 * Both steps can be repeated, so it goes on after a crash, and every device of a former group does it for itself.
 */

import { originOf } from '../../../../agents/shared/homes/enrolment.ts';
import { reportUnless } from '../../../../base/catching.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { messageOf, QuorateError } from '../../../../base/errors.ts';
import { type Finding, warn } from '../../../../base/reporting/finding.ts';
import { delay } from '../../../../base/runtime/clock.ts';
import { referencesIn } from '../../../../protocols/store/declare.ts';
import type { FormerGroup, FormerState } from '../../../../work/homes/former-group.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import { accepted, batchBytes, batchSize, type Leftover } from '../../../messages/channels/commands.ts';
import { leftoversIn } from '../../../messages/channels/leftovers.ts';
import { loader } from '../../../messages/channels/loading.ts';
import type { GivenUpParts } from '../../../transfer/given-up/export.ts';
import { type Uplink, uplinkRow } from '../../validator/rows.ts';
import { withFormer } from './identities.ts';
import { StoredUplink } from './stored-uplink.ts';

const retryMs = 5_000;

export interface InheritanceParts extends Omit<GivenUpParts, 'signal'> {
  readonly home: Home;
  /** A site with a root has channels within its own mesh too, which no other group may continue. */
  readonly takesMessages: boolean;
}

export class Inheritance {
  readonly #parts: InheritanceParts;
  readonly #stopping = new AbortController();
  /** Why something is still only on this disk. */
  #obstacle: string | undefined;
  #isDue = false;
  #running: Promise<void> | undefined;

  constructor(parts: InheritanceParts) {
    this.#parts = parts;
    parts.home.formerGroups?.onLeft(() => this.#look());
    this.#look();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  findings(): Finding[] {
    if (this.#obstacle === undefined) return [];
    const found = 'the unsent messages of a group of validators that this device has left are still only on its disk';
    return [warn('channels', found, `Keep the device running. It hands them over by itself. ${this.#obstacle}`)];
  }

  #look(): void {
    this.#isDue = true;
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    const { home } = this.#parts;
    const { clock, onError } = home.store;
    const { signal } = this.#stopping;
    while (this.#isDue && !signal.aborted) {
      this.#isDue = false;
      try {
        for (const former of (await home.formerGroups?.list()) ?? []) {
          this.#obstacle ??= 'That has begun.';
          await former.settle((state) => this.#inherit(former, state));
        }
        this.#obstacle = undefined;
      } catch (error) {
        if (!signal.aborted) reportUnless(onError, 'taking over from a former group', QuorateError)(error);
        this.#obstacle = messageOf(error);
        this.#isDue = true;
        await delay(clock, retryMs, signal);
      }
    }
    this.#running = undefined;
  }

  async #inherit(former: FormerGroup, state: FormerState): Promise<void> {
    const { home, takesMessages, options } = this.#parts;
    const { signal } = this.#stopping;
    await home.store.client.ready({ signal });
    const origin = originOf(home);
    const uplink = state.rows.get(uplinkRow, []);
    if (uplink !== undefined) await this.#takeLink(uplink);
    if (takesMessages) await this.#offerMessages(former, state);
    if (originOf(home) !== origin) throw new QuorateError('CONFLICT', 'It has changed its group once more.');
    const { exportGivenUp } = await import('../../../transfer/given-up/export.ts');
    await exportGivenUp({ ...this.#parts, signal }, home.name, former, state);
    options.logger.info('The link and the unsent messages of the former group are taken over.', {
      former: former.group,
    });
  }

  async #takeLink(former: Uplink): Promise<void> {
    const stored = new StoredUplink(this.#parts.home.store, () => undefined);
    await stored.update((row) => withFormer(row, former), this.#stopping).finally(() => stored.stop());
  }

  async #offerMessages({ group, origin }: FormerGroup, { seq, rows, load }: FormerState): Promise<void> {
    const { home } = this.#parts;
    const { signal } = this.#stopping;
    const offer = async (batch: Leftover[], isLast: boolean): Promise<boolean> => {
      const leftovers = await loader({ client: { load } }, signal)(batch);
      const command = { kind: 'channels.adopt', group, seq, leftovers, isLast };
      const options = { signal, need: 'open', hasManyValues: batch.length === 1 } as const;
      return accepted(await home.store.client.repeat(command, options)) === true;
    };
    // The former group may have adopted messages from this one, which still has them.
    const own = originOf(home);
    const foreign = leftoversIn(rows, origin).filter((leftover) => leftover.origin !== own);
    for (const batch of inBatches(foreign)) if (!(await offer(batch, false))) return;
    await offer([], true);
  }
}

/** A message with a large value goes alone, which bounds the memory. */
function* inBatches(leftovers: Iterable<Leftover>): Generator<Leftover[]> {
  let batch: Leftover[] = [];
  let bytes = 0;
  for (const leftover of leftovers) {
    const size = referencesIn(leftover).length > 0 ? batchBytes : encodeValue(leftover).length;
    if (batch.length === batchSize || (batch.length > 0 && bytes + size > batchBytes)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(leftover);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}
