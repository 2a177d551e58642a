/**
 * Tries the addresses of one peer in turn. Each has its whole time, because further handshakes would only add to the
 * load of a slow peer. Once one has stayed silent, the others overlap (RFC 8305), so dead addresses hold up no other.
 */
import type { Clock } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';

/** The pause between the starts of overlapping attempts. */
const staggerMs = 250;

/** `over` ends the whole dial. `silent` means that nothing has come back. */
export type Turn = 'over' | 'silent' | 'failed';

/** Resolves when an attempt is `over`, or all have ended. The caller aborts those that are still running. */
export async function inTurn(
  clock: Clock,
  next: () => string | undefined,
  attempt: (address: string) => Promise<Turn>,
): Promise<void> {
  const running = new Set<Promise<void>>();
  const seen = new Set<Turn>();
  while (!seen.has('over')) {
    const address = next();
    if (address !== undefined) {
      const ended: Promise<void> = attempt(address).then((turn) => {
        running.delete(ended);
        seen.add(turn);
      });
      running.add(ended);
    }
    if (running.size === 0) return;
    const first = Promise.race(running);
    await (address !== undefined && seen.has('silent') ? within(clock, staggerMs, first) : first);
  }
}

/** Returns the turn of a dial that has failed with this error. */
export const turnOf = ({ data }: { readonly data: Readonly<Record<string, unknown>> }): Turn =>
  data['unanswered'] === true && data['stalled'] !== true ? 'silent' : 'failed';
