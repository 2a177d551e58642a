/**
 * Protects a resource from former holders of a lock, by rejecting any token lower than the highest it has seen.
 * Tokens only increase, so a lower one is stale. (Chubby calls this a sequencer: Burrows, OSDI 2006, section 2.4.)
 */
import { QuorateError } from '../../../../base/errors.ts';

export class TokenGuard {
  #highest: number;

  /**
   * Creates a guard. `highest` is the highest token seen so far. Store it with the protected data, and write both
   * atomically: a guard that loses it in a restart lets one stale holder through.
   *
   * @example
   * const guard = new TokenGuard(row.token);
   * guard.check(request.token); // throws STALE_TOKEN
   * await save({ ...row, ...request.changes, token: guard.highest });
   */
  constructor(highest = 0) {
    this.#highest = whole(highest);
  }

  get highest(): number {
    return this.#highest;
  }

  /**
   * Accepts and records a token that is at least `highest`. Throws `STALE_TOKEN` for a lower one, and
   * `INVALID_ARGUMENT` for a number that is not a valid token.
   */
  check(token: number): void {
    if (whole(token) < this.#highest) {
      throw new QuorateError(
        'STALE_TOKEN',
        `Fencing token ${token} is older than ${this.#highest}, which was already seen, so its grant has ended. Stop, and acquire it again.`,
        { token, highest: this.#highest },
      );
    }
    this.#highest = token;
  }
}

function whole(token: number): number {
  if (Number.isSafeInteger(token) && token >= 0) return token;
  throw new QuorateError('INVALID_ARGUMENT', `A fencing token is a whole number of at least 0, not ${String(token)}.`, {
    fields: { token: 'must be a whole number of at least 0' },
  });
}
