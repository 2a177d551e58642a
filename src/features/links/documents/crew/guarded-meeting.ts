/**
 * A meeting with a neighbour, which is not trusted as a member is. Changes go only from a site that may write to one that
 * may read. They pass the limits of a client's edit, and never carry a position: only the hub says what the hub has.
 */
import { QuorateError } from '../../../../base/errors.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import { type Changes, generationAt } from '../../../../protocols/documents/closed/held-documents.ts';
import { Meeting, type OfHolder, type Request } from '../../../../protocols/documents/closed/meeting.ts';
import type { DocumentCopy } from '../../../../protocols/documents/copies/document-copy.ts';
import type { SiteCopies } from '../../../../protocols/documents/hub.ts';
import type { LinkPeer } from '../../wire/links.ts';
import type { Scope } from './scope.ts';

export interface GuardParts {
  readonly clock: Clock;
  readonly copies: SiteCopies;
  readonly scope: Scope;
  readonly peer: LinkPeer;
}

/** How far a deletion may be dated ahead of this device's clock. A copy is immune to the deletions before that date. */
const maxSkewMs = 5 * 60_000;
/** An update of Yjs with no insertions and no deletions. */
const noUpdate = Uint8Array.of(0, 0);

export const may = ({ principal }: LinkPeer, verb: 'read' | 'write', name: string): boolean =>
  principal.may({ verb, resource: 'documents', name });

export function notInCrewGrant(verb: string, name: string): QuorateError {
  const text = `The crew's grant lacks '${verb}' for '${name}'. Add it to the grant's documents at the hub.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted', name });
}

function overLimit(limit: 'maxBytes' | 'storedBytes', most: number, name: string): QuorateError {
  const text = `The changes exceed limits.${limit}, which is ${most}. Raise it in the crew's grant and the neighbour's offer, or delete content.`;
  return new QuorateError('PAYLOAD_TOO_LARGE', text, { name, limit: most });
}

export class GuardedMeeting extends Meeting<string> {
  readonly #parts: GuardParts;

  constructor(id: string, parts: GuardParts, isKept: (name: string) => boolean) {
    const { copies, scope, peer } = parts;
    super(id, {
      held: copies.held,
      isAllowed: (_, name) =>
        scope.shares(name) && may(peer, 'read', name) && (scope.writes(name) || may(peer, 'write', name)),
      isWanted: (_, name) => isKept(name),
    });
    this.#parts = parts;
  }

  override answer(request: Request): Promise<unknown> {
    return this.#charge(() => super.answer(request));
  }

  /** A writer could empty the document anyway, so its word counts that it was deleted. */
  protected override async learn(name: string, generation: number): Promise<void> {
    const { clock, copies, peer } = this.#parts;
    const isNews = generation > copies.held.generationOf(name) && may(peer, 'write', name);
    if (isNews && generation > generationAt(clock.wallNow() + maxSkewMs)) {
      const text = "One side knows of a deletion that is dated in the other's future. Set the clocks of both.";
      throw new QuorateError('INVALID_ARGUMENT', text, { name });
    }
    await super.learn(name, isNews ? generation : 0);
  }

  protected override give(name: string, copy: DocumentCopy, vector: Uint8Array): Changes {
    if (!this.#parts.scope.writes(name))
      return { update: noUpdate, validThrough: 0, vector: copy.vector(), digest: copy.digest };
    return { ...this.#charge(() => super.give(name, copy, vector)), position: undefined };
  }

  protected override take(name: string, copy: DocumentCopy, changes: Changes, origin: OfHolder): void {
    const { peer } = this.#parts;
    const { maxBytes, storedBytes = Number.POSITIVE_INFINITY } = peer.principal.limits;
    const { update } = changes;
    if (Buffer.compare(update, noUpdate) === 0) return;
    if (!may(peer, 'write', name)) throw notInCrewGrant('write', name);
    if (update.length > maxBytes) throw overLimit('maxBytes', maxBytes, name);
    // An update that only deletes always fits: it begins with its number of authors, 0.
    if (update[0] !== 0 && copy.bytes + update.length > storedBytes) throw overLimit('storedBytes', storedBytes, name);
    this.#charge(() => super.take(name, copy, { ...changes, position: undefined }, origin));
  }

  /** A small request can cost as much as a whole document, so a neighbour has a client's share of this node's time. */
  #charge<T>(work: () => T): T {
    const { copies, peer } = this.#parts;
    return copies.visitors.charge(peer.principal.subject, work);
  }
}
