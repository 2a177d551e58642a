/**
 * Keeps the edits of a client within `storedBytes`. The validators cannot refuse one: by then it is merged with the
 * edits of others. So the client's node asks how much room is left, and refuses before it applies an edit.
 */
import type { Gate, Principal } from './access.ts';
import { limitReached } from './limit-reached.ts';

export class DocumentRoom {
  readonly #ask: (() => Promise<number>) | undefined;
  readonly #most: number | undefined;
  #left = Number.POSITIVE_INFINITY;
  /** The bytes that were taken, and that `#left` may not count yet. */
  #taken = 0;
  #reading: Promise<void> | undefined;

  constructor(gate: Gate, client: Principal | undefined, name: string) {
    this.#most = client?.limits.storedBytes;
    if (client !== undefined && this.#most !== undefined)
      this.#ask = () => gate.roomOf(client, { verb: 'write', resource: 'documents', name });
  }

  /** Reads the room, once `save` has stored the edits so far. Call it before the first edit. */
  async read(save?: () => Promise<void>): Promise<void> {
    const ask = this.#ask;
    if (ask === undefined) return;
    const read = async (): Promise<void> => {
      const saved = this.#taken;
      await save?.();
      this.#left = await ask();
      this.#taken -= saved;
    };
    this.#reading ??= read().finally(() => {
      this.#reading = undefined;
    });
    await this.#reading;
  }

  /** Throws `LIMIT_EXCEEDED`. An update that only deletes always fits: it begins with its number of authors, 0. */
  take(update: Uint8Array): void {
    if (update[0] === 0) return;
    if (this.#taken + update.length > this.#left) throw limitReached({ limit: 'storedBytes', most: this.#most });
    this.#taken += update.length;
  }

  /** Whether enough was taken that the subject's other documents and connections may have used up the room. */
  get isStale(): boolean {
    return this.#taken > this.#left / 64;
  }
}
