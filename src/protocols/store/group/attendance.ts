/**
 * Tells which machines come and go, from what one node sees of them. Pure.
 *
 * A machine shows that by returning from an absence that is too long for a deploy or a reboot. One that never returns
 * is lost, which is another matter. Time is counted in looks, so the sleep of the observer is nobody's absence.
 */
import { keepNewest } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { maxValidators } from '../../pbft/group.ts';
import { isAbsent, type Seating } from './seats.ts';

/** A look takes place each second. Both numbers are guesses: ten minutes, and a week. */
const longAbsence = 600;
const remembered = 7 * 86_400;
const maxRemembered = maxValidators;

interface Visits {
  readonly seenAt: number;
  /** When the machine last returned from a long absence, latest first. */
  readonly returns: readonly number[];
}

export class Attendance {
  readonly #records = new Map<NodeId, Visits>();
  #now = 0;

  /** Notes who is there, and returns the validators and spares that come and go. */
  look({ seats, spares }: Pick<Seating, 'seats' | 'spares'>): NodeId[] {
    const now = ++this.#now;
    for (const { id } of [...spares, ...seats.filter((seat) => !isAbsent(seat))]) {
      const { seenAt = now, returns = [] } = this.#records.get(id) ?? {};
      const latest = now - seenAt > longAbsence ? [now, ...returns.slice(0, 1)] : returns;
      keepNewest(this.#records, id, { seenAt: now, returns: latest }, maxRemembered);
    }
    return [...seats, ...spares].flatMap(({ id, isListed }) => {
      const recent = this.#records.get(id)?.returns.filter((at) => now - at < remembered) ?? [];
      // A machine that is meant to stay may have had an outage.
      return recent.length >= (isListed ? 2 : 1) ? [id] : [];
    });
  }
}
