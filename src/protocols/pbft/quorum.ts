/**
 * Quorum arithmetic for n replicas of which at most f are malicious.
 *
 * Intuition: two decisions conflict only if two quorums exist whose common members are all malicious. So quorums
 * must be large enough that any two share more than f members, and small enough that the n − f replicas
 * which do not fail can form one.
 *
 * Proof. Let q = ⌊(n + f) / 2⌋ + 1.
 * - Safety: q > (n + f) / 2, so two quorums together count more than n + f memberships among n replicas;
 *   they share at least 2q − n ≥ f + 1 replicas, of which one is honest, and that one votes once.
 * - Liveness: q ≤ n − f must hold. ⌊(n + f) / 2⌋ + 1 ≤ n − f ⇔ (n + f) / 2 < n − f ⇔ n > 3f, that is n ≥ 3f + 1.
 *   With n = 3f + 1 this is the 2f + 1 of Castro & Liskov (OSDI '99, section 4). Using 2f + 1 for any other n
 *   is wrong: at n = 6, f = 1 two disjoint sets of three would both be "quorums".
 *
 * f = 0 gives ⌊n / 2⌋ + 1, the majority: the same engine then tolerates ⌊(n − 1) / 2⌋ crashes and no malicious replica.
 * Liveness then needs only q running replicas, which may be fewer than n − f.
 */
import { QuorateError } from '../../base/errors.ts';

/**
 * Validators of a mesh. More are refused, because the messages for each write grow with the square of their number.
 * @limit Nodes
 */
export const maxValidators = 64;

/** Returns the number of votes that make a decision. Any two quorums share at least one honest replica. */
export function quorum(n: number, f: number): number {
  return Math.floor((n + f) / 2) + 1;
}

/** Returns f + 1, the smallest number of replicas that must include an honest one. */
export function weakQuorum(f: number): number {
  return f + 1;
}

/**
 * Returns how many prepares a prepared certificate needs besides the pre-prepare. Prepares stop a malicious primary
 * from getting two proposals prepared in one slot and view. With f = 0 the pre-prepare is already unique, so the phase
 * is skipped, which saves one network delay.
 */
export function preparesNeeded(n: number, f: number): number {
  return f === 0 ? 0 : quorum(n, f) - 1;
}

/** Returns the most malicious replicas that a group of n tolerates: ⌊(n − 1) / 3⌋. */
export function maxFaulty(n: number): number {
  return Math.floor((n - 1) / 3);
}

/** Returns what is wrong with (n, f), or undefined if the pair is valid. */
export function resilienceProblem(n: number, f: number): string | undefined {
  if (!Number.isSafeInteger(f) || f < 0) return `f must be a whole number of at least 0, not ${f}`;
  if (!Number.isSafeInteger(n) || n < 1) return `a group needs at least 1 validator, not ${n}`;
  if (n > maxValidators) return `a group has at most ${maxValidators} validators, not ${n}`;
  const minimum = 3 * f + 1;
  if (n < minimum) return `f = ${f} needs at least ${minimum} validators (3f + 1); there are ${n}`;
  return undefined;
}

/** Throws `INVALID_ARGUMENT` with `{ n, f, minimum }` if n validators cannot tolerate f malicious ones. */
export function requireResilience(n: number, f: number): void {
  const problem = resilienceProblem(n, f);
  if (problem === undefined) return;
  throw new QuorateError(
    'INVALID_ARGUMENT',
    `These validators cannot form a group: ${problem}. Add validators or lower f.`,
    { n, f, minimum: 3 * Math.max(0, Math.floor(f) || 0) + 1 },
  );
}
