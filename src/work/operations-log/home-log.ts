/** Writes and reads the operations log. An entry lives in the home of its target, as that name does. */
import * as v from 'valibot';
import type { LoggedOperation, OperatorChange } from '../../base/access/attribution.ts';
import { spellingsOf } from '../../base/access/owned-ids.ts';
import { ignoring } from '../../base/catching.ts';
import { checkCall } from '../../base/checks/arguments.ts';
import { attributionOptions, attributionText } from '../../base/checks/attribution.ts';
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/reporting/log.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { givenName, newId, orderingOptions, type Store, unwrap } from '../../protocols/store/store.ts';
import { type Home, type Homes, servedBy, widestOf } from '../homes/homes.ts';
import { acrossHomes, distinct, merged } from '../homes/listing.ts';
import { maxTargetLength, pageSchema } from './commands.ts';
import { hasName } from './names.ts';
import type { ListOperationsOptions, OperationsLog } from './operations-log.ts';

/** How long a change waits for its entry, and how long the entry is tried. Milliseconds. */
const awaitedMs = 2_000;
const triedMs = 60_000;

const recordArguments = v.object({
  ...attributionOptions,
  id: v.optional(givenName),
  partOf: v.optional(givenName),
  verb: givenName,
  target: v.string('must be text'),
});
const listArguments = v.object({
  target: v.optional(attributionText),
  about: v.optional(attributionText),
  ...orderingOptions,
  ...acrossHomes,
});

export class HomeOperationsLog implements OperationsLog {
  readonly #homes: Homes;
  readonly #logger: Pick<Logger, 'warn'>;

  constructor(homes: Homes, logger: Pick<Logger, 'warn'>) {
    this.#homes = homes;
    this.#logger = logger;
  }

  async record(given: OperatorChange): Promise<void> {
    const { target, by, reason, ...names } = checkCall('record', recordArguments, given);
    const change = {
      ...names,
      target: target.slice(0, maxTargetLength).toWellFormed(),
      by: by?.toWellFormed(),
      reason: reason?.toWellFormed(),
    };
    const waited = Promise.withResolvers<void>();
    const timer = widestOf(this.#homes).store.clock.after(awaitedMs, waited.resolve);
    const stored = this.#store(change).catch((error: unknown) =>
      this.#logger.warn('A change was made, but the operations log lacks it.', { ...change, error: messageOf(error) }),
    );
    await Promise.race([stored, waited.promise]);
    timer.cancel();
  }

  async *list(given?: ListOperationsOptions): AsyncGenerator<LoggedOperation, void> {
    const { target, about = target, onAbsent, ...options } = checkCall('list', listArguments, given);
    const homes = this.#homes;
    const all = homes.isAlone ? [homes.root] : distinct([...homes.all(), ...servedBy(homes)]);
    const asked = target === undefined ? all : [await this.#homeOf(target, options)];
    const found = merged(
      asked,
      ({ store }) => entriesIn(store, about, options),
      ({ at }) => -at,
      onAbsent,
    );
    for await (const { number: _, ...entry } of found) {
      // The items of an operator's bulk change would bury all else that this operator has done.
      if (entry.partOf !== undefined && !hasName(entry.target, about ?? '')) continue;
      if (target === undefined || entry.target === target) yield entry;
    }
  }

  async #store(change: OperatorChange): Promise<void> {
    const options = { timeoutMs: triedMs };
    const { store } = await this.#homeOf(change.target, options);
    unwrap(await store.client.repeat({ kind: 'operations.record', id: newId(store), ...change }, options));
  }

  /** A name across a link, or of a home that does not exist, has its entries in the group that all nodes share. */
  async #homeOf(target: string, options: OrderingOptions): Promise<Home> {
    const home = await this.#homes.find(target, options).catch(ignoring('NO_VALIDATORS', 'INVALID_ARGUMENT'));
    return home === undefined || home.link !== undefined ? widestOf(this.#homes) : home;
  }
}

async function* entriesIn(
  { client }: Store,
  about: string | undefined,
  options: OrderingOptions,
): AsyncGenerator<LoggedOperation & { readonly number: number }, void> {
  for await (const { entries } of client.pages(
    { kind: 'operations.list', about },
    pageSchema,
    ({ next }) => next,
    options,
  ))
    yield* entries;
}

/** Removes the name of a user from the entries of one home. */
export async function redactEntries(store: Store, subject: string, options: OrderingOptions): Promise<void> {
  for (const name of spellingsOf(subject)) {
    for await (const { number } of entriesIn(store, name, options))
      unwrap(await store.client.repeat({ kind: 'operations.redact', number, name }, options));
  }
}
