/**
 * The formats of the agreed state. Each part declares the rules that they add to it, and a request names its own format (`since.ts`).
 * Reducers that an earlier format has in memory are in `src/migrate`.
 *
 * A released format is frozen: the same commands must lead to the same answers and snapshots (`stored-rows.test.ts`).
 * A group moves to a newer one when its validators have declared it (`migrate/declaration.ts`).
 */

export const newestFormat = 12;
/** The oldest format that clients speak: that of the last release. Validators only replay the ones before it. */
export const clientFormat = 11;
/** Up to this format, reducers forward commands with all of its fields, and stored logs must replay that way. */
export const forwardedFormat = 8;
/** The first format with rows. A node that names no format knows this one. */
export const rowsFormat = 6;
/** The last format without rows. It only adds optional fields to format 4. */
const memoryFormat = 5;

/** Returns the format of a machine. `chosen` counts only if it has rows. */
export const formatOf = (hasRows: boolean, chosen: number): number => (hasRows ? chosen : memoryFormat);

export const needsRows = (format: number): boolean => format >= rowsFormat;

/** Returns true if a group with rows is in the format `asked`, or beyond it. The first such format has no number here. */
export const hasReached = (format: number, asked: number | undefined): boolean =>
  asked === undefined || (asked > rowsFormat && asked <= format);

/** Returns true if a node whose newest format is `known` can validate a state in `format`. */
export const canValidate = (known = rowsFormat, format = rowsFormat): boolean => known >= format;

/** A change of behaviour that a group follows only once all its validators have it. Its value is the format that brought it. */
export type Rule = number & { readonly isRule: true };

/** Declares the rules of one part, in a `rules.ts` beside its reducers. A released rule never changes its format. */
export const defineRules = <Name extends string>(formats: Record<Name, number>): Readonly<Record<Name, Rule>> =>
  formats as Record<Name, Rule>;

export type Follows = (rule: Rule) => boolean;

const byFormat = Array.from(
  { length: newestFormat + 1 },
  (_, format): Follows =>
    (rule) =>
      format >= rule,
);

export const rulesOf = (format: number): Follows => byFormat[format] as Follows;

/** Thrown by `restore`. The owner of the machine then starts again with one that has these rules (`migrate/load.ts`). */
export class FormatNotLoadedError extends Error {
  override readonly name = 'FormatNotLoadedError';
  readonly format: number;

  constructor(format: number) {
    super(`The agreed state is in format ${format}, whose rules are not loaded.`);
    this.format = format;
  }
}

/** Throws unless a snapshot in this format has today's shape. Format 1 names none. */
export function requireReadable(format = 1): void {
  if (format === 1) throw new FormatNotLoadedError(format);
  if (format >= 4 && format <= newestFormat) return;
  throw new Error(
    `Another version of Quorate wrote the agreed state in format ${format}, and this one reads formats 1 and 4 to ${newestFormat}. Run that version, or see docs/contributing/compatibility.md.`,
  );
}
