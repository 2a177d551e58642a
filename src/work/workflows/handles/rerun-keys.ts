/** Reads from journals which keys the next try of a run keeps (`run/core/kept-keys.ts`). */

import { ignoring } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type ErrorMessages, parseReply } from '../../../protocols/store/store.ts';
import { decoded } from '../failures.ts';
import { isKeysNote, isLargeValue, unendedNote } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import { foundSchema, type Head, type KeptKeys, keptKeysIn, unendedCallsIn } from '../journal/replies.ts';
import { journalRules } from '../journal/rules.ts';
import { Calls, childIdOf } from '../run/core/calls.ts';
import type { Shown } from '../run/jobs.ts';
import type { RunStore } from '../run/tenure.ts';
import type { WaitKind } from '../wait-kind.ts';
import { entriesOf, valueAt } from './journal-pages.ts';
import { noSuchRun } from './run-reader.ts';
import { listingOf } from './steps.ts';

interface NextTry {
  /** How many calls it takes over with their outcomes. */
  readonly reused: number;
  /** Whether somebody has asked to do the later steps again, even those that are done. */
  readonly repeatsDone: boolean;
}

interface RecordedCall {
  name: string;
  /** A step whose undo has failed is `done`: its effect stands. */
  state?: 'done' | 'undone';
  /** Resolves with the id of the child or callee, if the journal has it. */
  started?: () => Promise<unknown>;
}

type Reading = Pick<RunStore, 'client' | 'services'>;

const messages: ErrorMessages = { NOT_FOUND: ({ id }) => noSuchRun(id) };

export class RerunKeys {
  readonly #store: Reading;
  readonly #kinds: readonly WaitKind[];
  readonly #options: OrderingOptions;

  /** `store` is that of the run's home. */
  constructor(store: Reading, kinds: readonly WaitKind[], options: OrderingOptions) {
    this.#store = store;
    this.#kinds = kinds;
    this.#options = options;
  }

  /** Resolves with the encoded `KeptKeys`. Rejects as queries do, also for the home of a callee. */
  async after(id: string, next: NextTry): Promise<Uint8Array> {
    return this.#keysOf(await this.#lastTry(await this.#headOf(id)), next, []);
  }

  async #headOf(id: string): Promise<Head> {
    const { client } = this.#store;
    if (!(await client.supports(journalRules.keptKeys, this.#options))) {
      const text = `Run '${id}' cannot be repeated with its idempotency keys until all validators are upgraded. Finish the upgrade, and rerun it. If a repeated effect does no harm, pass newKeys: true, or --new-keys.`;
      throw new QuorateError('NOT_PERMITTED', text, { id });
    }
    const answer = await client.query({ kind: 'journal.get', id, details: true, keys: true }, this.#options);
    return parseReply(foundSchema, accepted(answer, messages)).head;
  }

  /** An earlier rerun has used the same keys, and may have undone what they stand for. */
  async #lastTry(head: Head): Promise<Head> {
    const { id, rerunAs, startedAt } = head;
    const next = rerunAs === undefined ? undefined : await this.#headOf(rerunAs).catch(ignoring('NOT_FOUND'));
    const isTry = next?.rerunOf === id && next.startedAt >= startedAt && next.id !== id;
    return isTry && next.endedAt !== undefined && !next.continued ? this.#lastTry(next) : head;
  }

  /** `above` are the ids of the runs that have led here. Code can name one of them as its child. */
  async #keysOf(head: Head, { reused, repeatsDone }: NextTry, above: readonly string[]): Promise<Uint8Array> {
    const [mark, hasNamedKeys = false] = head.keys ?? [];
    const calls = new Calls({ id: head.id, mark, hasNamedKeys });
    const { recorded, kept } = await this.#read(head.id, calls);
    const steps: KeptKeys['steps'] = {};
    for (const [step, key] of Object.entries(kept?.steps ?? {})) steps[step] = key ?? calls.keyPrefix + step;
    const below = { ...kept?.below };
    /** Calls without a name in the journal. Each may have had that of a later one, whose key is then uncertain. */
    let gaps = 0;
    for (const [call, one] of recorded.entries()) {
      calls.take(one?.name ?? '');
      if (one === undefined) gaps += 1;
      if (one === undefined || (one.state === 'done' && call < reused)) continue;
      const step = calls.stepOf(call, one.name);
      delete below[step];
      if (one.state === 'undone' || (one.state === 'done' && repeatsDone)) {
        for (let shift = 0; shift <= gaps; shift++) steps[calls.stepOf(call, one.name, shift)] = null;
        continue;
      }
      if (!hasNamedKeys && gaps === 0) steps[step] = calls.keyOf(call, one.name);
      const sort = listingOf(this.#kinds, one.name).view?.kind;
      if (sort !== 'child' && sort !== 'call') continue;
      const id = (await one.started?.()) ?? (sort === 'child' && childIdOf(calls.keyOf(call, one.name)));
      if (typeof id !== 'string') continue;
      const reader = sort === 'child' ? this : await this.#atHomeOf(id);
      const keys = reader && (await reader.#keysBelow(id, [...above, head.id]));
      if (keys) below[step] = keys;
    }
    const prefix = hasNamedKeys ? (kept?.prefix ?? calls.keyPrefix) : undefined;
    return encodeLarge('The keys of a rerun', { prefix, steps, below } satisfies KeptKeys);
  }

  /** No journal is read across a link. */
  async #atHomeOf(id: string): Promise<RerunKeys | undefined> {
    const { services } = this.#store;
    if (services === undefined) return this;
    if (services.homes.linkOf(id) !== undefined) return undefined;
    const { store } = await services.homes.find(id, this.#options);
    return new RerunKeys({ client: store.client, services }, this.#kinds, this.#options);
  }

  /**
   * A child or callee begins again from its start. If it is still open, it may yet undo any step. If it has continued
   * as new, its keys are those of later work.
   */
  async #keysBelow(id: string, above: readonly string[]): Promise<Uint8Array | undefined> {
    const head = above.includes(id) ? undefined : await this.#headOf(id).catch(ignoring('NOT_FOUND'));
    if (head?.endedAt === undefined || head.continued) return undefined;
    return this.#keysOf(await this.#lastTry(head), { reused: 0, repeatsDone: false }, above);
  }

  /** Resolves with the calls of a run by their numbers, and with the keys that it has kept itself. */
  async #read(id: string, calls: Calls<unknown>) {
    const recorded: (RecordedCall | undefined)[] = [];
    let kept: KeptKeys | undefined;
    let length = 0;
    const outline = { kind: 'journal.outline', id, details: true };
    for await (const entry of entriesOf(this.#store.client, outline, messages, this.#options)) {
      const { kind, call, name = '', value } = entry;
      const index = length++;
      const read = async (): Promise<Value> =>
        typeof value === 'number' || isLargeValue(value)
          ? valueAt(this.#store.client, { id, index }, messages, this.#options)
          : decoded(value);
      calls.onEntry(entry, index);
      if (call !== undefined) {
        const one = recorded[call]?.name === name ? recorded[call] : { name };
        recorded[call] = one;
        if (kind === 'done' || kind === 'undone') one.state = kind;
        else if (kind === 'waits') one.started = read;
        else if (kind === 'began') one.started ??= async () => ((await read()) as Partial<Shown> | undefined)?.child;
      } else if (isKeysNote(entry)) kept = keptKeysIn(await read());
      else if (kind === 'began' && name === unendedNote)
        for (const [number, name, child] of unendedCallsIn(await read()))
          recorded[number] ??= { name, started: async () => child };
    }
    return { recorded, kept };
  }
}
