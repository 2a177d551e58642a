/** The ranges of versions in package.json: `^1.2.3`, or `>=0.1.2 <0.4.0`. */

/** Returns the lowest version of a range, and the first that is too high. Throws if the range has no such bounds. */
export function boundsOf(range: string): { readonly lowest: string; readonly below: string } {
  const [, lowest, below] = /^>=(\d+\.\d+\.\d+) <(\d+\.\d+\.\d+)$/.exec(range) ?? [];
  if (lowest !== undefined && below !== undefined) return { lowest, below };
  const [, major, minor] = /^\^(\d+)\.(\d+)\.\d+$/.exec(range) ?? [];
  if (major === undefined) throw new Error(`The range '${range}' has no two bounds. Write ^1.2.3 or >=0.1.2 <0.4.0.`);
  return { lowest: range.slice(1), below: major === '0' ? `0.${Number(minor) + 1}.0` : `${Number(major) + 1}.0.0` };
}
