/** A resting worker has no lease that could expire. So each validator dismisses those that it finds absent. */

import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Member, Membership } from '../../../protocols/membership/membership.ts';
import { isExpected, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { workerLeaseMs } from '../journal/commands.ts';

const isAbsent = (member: Member | undefined): boolean => member?.state !== 'alive' && member?.state !== 'suspect';

export class AbsentWorkers {
  readonly #store: Store;
  readonly #membership: Membership;
  readonly #alarm: Alarm;
  readonly #over = new AbortController();

  constructor(store: Store, membership: Membership) {
    const { clock } = store;
    this.#store = store;
    this.#membership = membership;
    this.#alarm = new Alarm(clock, () => this.#dismiss().catch((error: unknown) => this.#onFailed(error)));
    // A validator that has just started does not know yet who is present.
    const firstAt = clock.now() + workerLeaseMs;
    this.#alarm.set(firstAt);
    const unsubscribe = membership.on('change', ({ member }) => {
      if (isAbsent(member)) this.#alarm.setBy(Math.max(firstAt, clock.now()));
    });
    this.#over.signal.addEventListener('abort', unsubscribe);
  }

  stop(): void {
    this.#over.abort();
    this.#alarm.cancel();
  }

  async #dismiss(): Promise<void> {
    const { client } = this.#store;
    const { signal } = this.#over;
    const ownCopy = { signal, consistency: 'local' } as const;
    const answer = await client.query({ kind: 'journal.resting' }, ownCopy);
    for (const node of parseReply(v.array(v.string()), unwrap(answer)) as NodeId[]) {
      if (isAbsent(this.#membership.get(node)))
        unwrap(await client.submit({ kind: 'journal.dismiss', node }, { signal }));
    }
  }

  #onFailed(error: unknown): void {
    const { clock, onError } = this.#store;
    if (this.#over.signal.aborted) return;
    reportUnless(onError, 'dismissing absent workers', isExpected, 'NOT_PERMITTED')(error);
    this.#alarm.setBy(clock.now() + workerLeaseMs);
  }
}
