/** Stores that connections have ended. Those that end together share a command. */
import { reportUnless } from '../../../../base/catching.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import { isExpected, type Store, unwrap } from '../../../../protocols/store/store.ts';
import { type Departure, maxDepartures } from '../../validator/commands.ts';

const retryMs = 2_000;
/** How long a stopping node tries to store its departures. Otherwise another node does it later. */
const lastTryMs = 1_000;

export class Departures {
  readonly #store: Store;
  readonly #alarm: Alarm;
  /** By connection. */
  readonly #unstored = new Map<string, Omit<Departure, 'agoMs'> & { readonly at: number }>();
  #isBusy = false;

  constructor(store: Store) {
    this.#store = store;
    this.#alarm = new Alarm(store.clock, async () => {
      this.#isBusy = true;
      await this.#flush();
      this.#isBusy = false;
      if (this.#unstored.size > 0) this.#alarm.set(store.clock.now() + retryMs);
    });
  }

  add({ agoMs, ...departure }: Departure): void {
    const now = this.#store.clock.now();
    if (this.#unstored.has(departure.connection)) return;
    this.#unstored.set(departure.connection, { ...departure, at: now - agoMs });
    if (!this.#isBusy) this.#alarm.setBy(now);
  }

  async stop(): Promise<void> {
    this.#alarm.cancel();
    await this.#flush(lastTryMs);
    this.#unstored.clear();
  }

  async #flush(timeoutMs?: number): Promise<void> {
    const { client, clock, onError } = this.#store;
    try {
      while (this.#unstored.size > 0) {
        const some = [...this.#unstored.values().take(maxDepartures)];
        const departures = some.map(({ at, ...rest }) => ({ ...rest, agoMs: Math.round(clock.now() - at) }));
        unwrap(await client.submit({ kind: 'links.leave', departures }, { timeoutMs }));
        for (const { connection } of some) this.#unstored.delete(connection);
      }
    } catch (error) {
      reportUnless(onError, 'storing that sites have left', isExpected)(error);
    }
  }
}
