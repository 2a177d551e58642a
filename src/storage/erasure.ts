/**
 * How long a log may keep what was deleted or overwritten, in milliseconds. All changes within this time share one
 * rewrite. Data passes at most two such waits and a few short ones, which gives the 15 minutes of
 * docs/operations/storage.md. One of the short ones is for the fold of a patched state (`foldAfterMs`).
 */
export const eraseAfterMs = 5 * 60_000;
