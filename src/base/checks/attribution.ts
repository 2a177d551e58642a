/** Checks an `Attribution`. */
import * as v from 'valibot';

const maxAttributionLength = 1_000;

export const attributionText = v.pipe(
  v.string('must be text'),
  v.maxLength(maxAttributionLength, `must have at most ${maxAttributionLength} characters`),
);

export const attributionOptions = { by: v.optional(attributionText), reason: v.optional(attributionText) };
