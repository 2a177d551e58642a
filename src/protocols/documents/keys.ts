/**
 * On disk and between peers, a document goes by a *key*: its name, and after a deletion also its generation. So a
 * copy from before a deletion never meets a later one.
 */
const separator = '\0generation ';

export const maxSuffixBytes = separator.length + 16;

export const keyOf = (name: string, generation: number): string =>
  generation === 0 ? name : name + separator + generation;

export function generationIn(key: string): number {
  const at = key.lastIndexOf(separator);
  const digits = at < 1 ? '' : key.slice(at + separator.length);
  return /^[1-9]\d*$/.test(digits) && Number(digits) <= 2 ** 52 ? Number(digits) : 0;
}

export const nameIn = (key: string): string =>
  generationIn(key) === 0 ? key : key.slice(0, key.lastIndexOf(separator));
