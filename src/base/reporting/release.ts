import * as v from 'valibot';

/** The name of a version of the application, such as `v42`, `shop@1.4.0+7` or the hash of a commit. */
export const releaseSchema = v.pipe(
  v.string('must be a string'),
  v.regex(/^[\w.+@:/-]{1,64}$/, 'must be 1 to 64 characters of a-z A-Z 0-9 . _ - + @ : /'),
);
