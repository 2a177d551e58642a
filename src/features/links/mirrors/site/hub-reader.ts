/** Reads the hub's maps and variables over one connection. They take turns, and leave most open requests to others. */
import { defaultLimits } from '../../../../base/access/grant.ts';
import { maxLargeValueBytes, referenceIn } from '../../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { Semaphore } from '../../../../base/runtime/semaphore.ts';
import type { LinkRequest, Links } from '../../wire/links.ts';
import { entryRequest, maxOpenEntries } from '../protocol.ts';

/** With two, a short page overtakes a long one. More would only queue on a slow line. */
const maxOpenPages = 2;
/** The largest entry, and the reply around it. */
const maxReplyBytes = maxLargeValueBytes + 64;

type ReaderLinks = Pick<Links, 'ask' | 'grantAt'>;
type Queue = 'pages' | 'variables' | 'entries';

export class HubReader {
  readonly #links: ReaderLinks;
  readonly #queues: Readonly<Record<Queue, Semaphore>>;

  constructor(links: ReaderLinks) {
    const { openRequests = defaultLimits.openRequests } = links.grantAt(hubName)?.limits ?? {};
    const atMost = (count: number): Semaphore => new Semaphore(Math.min(count, Math.ceil(openRequests / 8)));
    this.#links = links;
    this.#queues = {
      pages: atMost(maxOpenPages),
      entries: atMost(maxOpenEntries),
      // Each is checked against the size of all others.
      variables: atMost(1),
    };
  }

  async inTurn<T>(queue: Queue, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    await this.#queues[queue].acquire(signal);
    return work().finally(() => this.#queues[queue].release());
  }

  ask<Input, Reply>(request: LinkRequest<Input, Reply>, input: Input, signal: AbortSignal): Promise<Reply> {
    return this.#links.ask(hubName, request, input, { signal });
  }

  /** Resolves with the present value of an entry, or with undefined if it was deleted meanwhile. */
  async entry(name: string, key: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const fetch = () => this.#links.ask(hubName, entryRequest, { name, key }, { signal, maxReplyBytes });
    const { value } = await this.inTurn('entries', signal, fetch);
    // A reference from the hub is never stored, because it could name one of the site's values.
    if (value !== undefined && referenceIn(value) !== undefined) throw malformed('a reference in place of a value');
    return value;
  }
}

export const malformed = (what: string): QuorateError =>
  new QuorateError('UNSUPPORTED_VALUE', `The hub has sent ${what}. Check that it runs a release of Quorate.`);
