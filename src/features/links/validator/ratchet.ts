/**
 * Tells a site from a copy of its disk, which has the same key. Pure.
 *
 * Before each hello, a site stores a random *mark* at the end of a numbered list, and presents that list. The hub keeps
 * the list that it admitted last. A disk that was copied before that connection lacks its last mark.
 *
 * A site drops a mark only when the hub has confirmed a later one. So no lost or late message can lock it out.
 */
import * as v from 'valibot';
import { count, word } from '../wire/shapes.ts';

/** A full list gets no further mark, so a site that is refused for months stops writing to its disk. */
const maxMarks = 32;

export const ratchetSchema = v.object({
  /** The number of the first mark. */
  first: count,
  marks: v.pipe(v.array(word), v.minLength(1), v.maxLength(maxMarks)),
});
export type Ratchet = v.InferOutput<typeof ratchetSchema>;

export const lastMark = ({ marks }: Ratchet): string => marks.at(-1) as string;

export function withMark(ratchet: Ratchet | undefined, mark: string): Ratchet {
  const { first = 0, marks = [] } = ratchet ?? {};
  return { first, marks: marks.length === maxMarks || marks.includes(mark) ? marks : [...marks, mark] };
}

/** Drops the marks before one that the hub has stored. */
export function confirmed({ first, marks }: Ratchet, mark: string): Ratchet {
  const dropped = Math.max(0, marks.indexOf(mark));
  return { first: first + dropped, marks: marks.slice(dropped) };
}

/**
 * Renumbers a list so that it begins behind all that the site has presented, also from disks that are lost. The hub
 * admits it, and takes those disks for copies from then on. `number` must rise with the date, so the latest leap wins.
 */
export const leapTo = ({ first, marks }: Ratchet, number: number): Ratchet => ({
  first: Math.max(first, number),
  marks,
});

/**
 * - `follows`: the list continues the admitted one, or begins behind it: the site has leapt, or the hub was restored.
 * - `overtaken`: a later hello of the same site has arrived first.
 * - `copy`: another disk has connected since this one was copied.
 */
export function compare(admitted: Ratchet, presented: Ratchet): 'follows' | 'overtaken' | 'copy' {
  const index = admitted.first + admitted.marks.length - 1 - presented.first;
  if (index < 0 || presented.marks[index] === lastMark(admitted)) return 'follows';
  const hasFreshMark = presented.marks.length < maxMarks;
  return hasFreshMark && admitted.marks.includes(lastMark(presented)) ? 'overtaken' : 'copy';
}
