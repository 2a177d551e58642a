/**
 * Orders the test files of a run. Each kind is spread evenly, so that simulations use the cores while real processes
 * wait. Kinds with long files end sooner, so that no core is idle while one such file ends the run.
 */

/** The files of a kind all start within this share of the run. Other files are spread over all of it. */
const kinds = [
  { path: /^test\/(releases|simulation\/operations|contract\/agent)\//, share: 0.6 },
  { path: /^test\/(adversary|mesh|network|process)\//, share: 0.85 },
  { path: /^test\/simulation\//, share: 0.95 },
];

export function inStartingOrder<File>(files: readonly File[], pathOf: (file: File) => string): File[] {
  const sorted = files.toSorted((a, b) => pathOf(a).localeCompare(pathOf(b)));
  const byKind = Map.groupBy(sorted, (file) => kinds.find(({ path }) => path.test(pathOf(file))));
  return [...byKind]
    .flatMap(([kind, some]) => some.map((file, index) => ({ file, at: (index / some.length) * (kind?.share ?? 1) })))
    .sort((a, b) => a.at - b.at)
    .map(({ file }) => file);
}
