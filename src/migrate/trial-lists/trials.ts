/**
 * The list in which release 9a22271f keeps a variable's trials, with its merge rule and its encoding.
 *
 * A merge keeps the latest trials of the union, within two caps: one in all, and one for each agent. Nested caps form a
 * matroid, of which this is the greedy basis. So the merge is commutative, associative and idempotent: a trial counts
 * once however often and by whichever path it arrives, and nothing is kept about nodes, or about agents of the past.
 */

export interface Trial {
  /** The hybrid logical time of the report. */
  readonly at: number;
  /** The hash of the agent that has made the trial. */
  readonly by: number;
  /** The hash of its key. Of the trials with the same `by` and `id`, only the latest counts. */
  readonly id: number;
  /** A number, or the hash of a choice. */
  readonly value: number;
  readonly score: number;
}

/** Older trials are dropped, and one agent has at most a quarter. */
export const maxTrials = 512;
export const maxTrialsOfAgent = maxTrials / 4;
const trialBytes = 28;

const newestFirst = (a: Trial, b: Trial): number =>
  b.at - a.at || b.by - a.by || b.id - a.id || b.value - a.value || b.score - a.score;

/** Returns the trials after `since` that count, newest first. Of equal trials, it keeps the object that comes first. */
export function mergeTrials(trials: readonly Trial[], since = 0): Trial[] {
  const kept: Trial[] = [];
  const idsByAgent = new Map<number, Set<number>>();
  for (const trial of trials.toSorted(newestFirst)) {
    if (kept.length === maxTrials || trial.at <= since) break;
    const ids = idsByAgent.get(trial.by) ?? new Set();
    if (ids.size === maxTrialsOfAgent || ids.has(trial.id)) continue;
    idsByAgent.set(trial.by, ids.add(trial.id));
    kept.push(trial);
  }
  return kept;
}

export function writeTrials(trials: readonly Trial[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(trials.length * trialBytes));
  for (const [index, { at, by, id, value, score }] of trials.entries()) {
    const offset = index * trialBytes;
    view.setFloat64(offset, at);
    view.setUint32(offset + 8, by);
    view.setUint32(offset + 12, id);
    view.setFloat64(offset + 16, value);
    view.setFloat32(offset + 24, score);
  }
  return new Uint8Array(view.buffer);
}

/** Parses untrusted input. Returns undefined if it is malformed. */
export function readTrials(bytes: unknown): readonly Trial[] | undefined {
  if (!(bytes instanceof Uint8Array)) return undefined;
  const length = bytes.length / trialBytes;
  if (!Number.isInteger(length) || length > maxTrials) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const trials = Array.from({ length }, (_, index): Trial => {
    const offset = index * trialBytes;
    return {
      at: view.getFloat64(offset),
      by: view.getUint32(offset + 8),
      id: view.getUint32(offset + 12),
      // Adding zero makes a negative zero positive, so that trials which sort as equal are equal.
      value: view.getFloat64(offset + 16) + 0,
      score: view.getFloat32(offset + 24) + 0,
    };
  });
  return trials.every(isWellFormed) ? trials : undefined;
}

const isWellFormed = ({ at, value, score }: Trial): boolean =>
  Number.isSafeInteger(at) && at > 0 && Number.isFinite(value) && score >= 0 && score <= 1;
