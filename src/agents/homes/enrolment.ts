/** Lists this node's home in the root, and hands a restored root the pins that it has lost. Any node of the home may. */

import { isOneOf } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { type Following, isExpected, parseReply } from '../../protocols/store/store.ts';
import type { Home } from '../../work/homes/homes.ts';
import { accepted, pageSize, refusalError, unitsPage } from './commands.ts';
import { type Directory, readMs } from './directory.ts';

export interface EnrolmentParts {
  readonly root: Home;
  readonly own: Home;
  /** This node is no edge device. */
  readonly takesSpread: boolean;
  readonly directory: Directory;
  /** The home's group was restored, and may lack units. */
  readonly onRestored: () => void;
  readonly onError: (error: unknown, where: string) => void;
}

/** Returns what stays the same when a home's group is restored or recovered, and differs when it is founded anew. */
export function originOf({ coordination }: Home): string | undefined {
  const { origin, group } = coordination.status();
  return origin ?? group;
}

export class Enrolment {
  /** Why the home is not listed, although it may serve. */
  problem: string | undefined;
  readonly #parts: EnrolmentParts;
  #following: Following | undefined;
  #fenced: { readonly term: number; readonly group: string } | undefined;

  constructor(parts: EnrolmentParts) {
    this.#parts = parts;
  }

  /** Returns why the home's group must not serve. */
  get obstacle(): string | undefined {
    const { own, directory } = this.#parts;
    const listing = directory.homes.get(own.name);
    const origin = listing?.origin && originOf(own);
    if (listing === undefined || origin === undefined) return undefined;
    if (listing.isForgotten && listing.isShard && listing.origin === origin)
      return `the home '${own.name}' has been forgotten, so its keys may have new homes. Start its nodes with empty directories`;
    if (listing.isForgotten || listing.origin === origin) return undefined;
    return `the home '${own.name}' was founded anew, without the state of its former validators. Restore that, or give it up with 'quorate homes forget ${own.name}'`;
  }

  /** Enrols now if that is due, and looks again from time to time. */
  look(): void {
    const { own, onError } = this.#parts;
    this.#following?.read();
    this.#following ??= own.store.client.follow({
      topics: [],
      everyMs: readMs,
      read: (signal) => this.#enrol(signal),
      onError: (error) => {
        if (isOneOf(error, 'WRONG_VERSION')) this.problem = messageOf(error);
        else if (!isExpected(error)) onError(error, `listing the home '${own.name}'`);
      },
    });
  }

  stop(): void {
    this.#following?.stop();
  }

  async #enrol(signal: AbortSignal): Promise<void> {
    const { root, own, takesSpread, directory, onRestored } = this.#parts;
    const { client } = own.store;
    const { term } = directory;
    // The root must hear of the other shards before it counts this one as done.
    if (!term || directory.unlistedShards().length > 0) return;
    // This waits for the group, and so leaves no gap in which a home that has just been founded is not listed.
    if (own.coordination.status().group === undefined)
      await client.query({ kind: 'homes.units', after: 0 }, { signal });
    const { group } = own.coordination.status();
    if (group === undefined || this.obstacle !== undefined) return;
    if (this.#fenced?.term !== term || this.#fenced.group !== group) {
      if (this.#fenced !== undefined && this.#fenced.group !== group) onRestored();
      accepted(await client.repeat({ kind: 'homes.fence', term }, { signal }));
      this.#fenced = { term, group };
    }
    const listing = directory.homes.get(own.name);
    const isListed = listing?.origin !== undefined && !listing.isForgotten && (listing.isShard || !takesSpread);
    if (isListed && listing.owesAfter === undefined) return;
    const enrolment = { kind: 'homes.enrol', term, home: own.name, origin: originOf(own), isShard: takesSpread };
    for (let after = listing?.owesAfter ?? 0, isLast = false; !isLast; ) {
      const units = parseReply(unitsPage, accepted(await client.query({ kind: 'homes.units', after }, { signal })));
      isLast = units.length < pageSize;
      const answer = await root.store.client.repeat({ ...enrolment, after, units, isLast }, { signal });
      this.problem = !answer.ok && answer.code === 'LIMIT_EXCEEDED' ? messageOf(refusalError(answer, {})) : undefined;
      // The list says the other reasons, and a change of it leads here again.
      if (!answer.ok) return this.problem === undefined ? directory.read() : undefined;
      after = units.at(-1)?.[0] ?? after;
    }
  }
}
