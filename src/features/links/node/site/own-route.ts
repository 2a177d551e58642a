/**
 * Looks for this device's own route to the hub while the site's link goes through a neighbour. A look ends when the hub
 * has proved its key, so neither side writes anything.
 */
import { reportUnless } from '../../../../base/catching.ts';
import { Backoff } from '../../../../base/runtime/backoff.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import type { Proven } from './find-hub.ts';
import { LinkProblem } from './problems.ts';

const firstLookMs = 5_000;
/**
 * The pause between a device's looks for its own route to the hub, while it uses a neighbour's. It doubles up to this.
 * @limit Links
 */
const maxLookMs = 60_000;

interface OwnRouteParts extends Runtime {
  find(signal: AbortSignal): Promise<Proven>;
  onFound(): void;
}

export class OwnRoute {
  readonly #parts: OwnRouteParts;
  /** It outlasts a return that fails, so a route that is only half sound rarely interrupts the link. */
  readonly #backoff: Backoff;
  #looking: AbortController | undefined;

  constructor(parts: OwnRouteParts) {
    this.#parts = parts;
    this.#backoff = new Backoff(parts.rng, firstLookMs, maxLookMs);
  }

  setWanted(isWanted: boolean): void {
    if (isWanted === (this.#looking !== undefined)) return;
    this.#looking?.abort();
    this.#looking = isWanted ? new AbortController() : undefined;
    if (this.#looking !== undefined) void this.#look(this.#looking.signal);
  }

  /** Call it when a link over the own route has lasted. */
  noteSound(): void {
    this.#backoff.reset();
  }

  async #look(signal: AbortSignal): Promise<void> {
    const { clock, onError, find, onFound } = this.#parts;
    while (!signal.aborted) {
      try {
        await pause(clock, this.#backoff.next(), signal);
        (await find(signal)).session.close();
        if (!signal.aborted) onFound();
      } catch (error) {
        if (!signal.aborted) reportUnless(onError, 'looking for the hub', LinkProblem)(error);
      }
    }
  }
}
