/** Finds names in the texts of an entry. These rules decide what is stored, so they change only with a format. */

/** The characters that surround a name in an id, in a list, and in the terms of a selection. */
const separator = /[ /:=,"'!<>~]/;

export const wordsIn = (text: string): string[] => text.split(separator).filter((word) => word !== '');

/** Returns where a name first stands between separators, or -1. */
function indexOfName(text: string, name: string): number {
  const isEdge = (at: number): boolean => separator.test(text[at] ?? ' ');
  if (name === '') return -1;
  let at = text.indexOf(name);
  while (at >= 0 && !(isEdge(at - 1) && isEdge(at + name.length))) at = text.indexOf(name, at + 1);
  return at;
}

export const hasName = (text: string, name: string): boolean => indexOfName(text, name) >= 0;

/** Cuts a text off at a name, because what follows may be the same user's, as in `chat/ada/divorce`. */
export function withoutName(text: string, name: string): string {
  const at = indexOfName(text, name);
  return at < 0 ? text : `${text.slice(0, at)}…`;
}
