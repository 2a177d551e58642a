/** Reads the records of edits that earlier releases kept for each checkout. */
import { isDeepStrictEqual } from 'node:util';
import type { Origin } from './settings-file.ts';

export interface EarlierEdit {
  readonly file: string;
  readonly isNew: boolean;
  readonly mode: number;
  readonly folder?: string;
  /** Appended text, or JSON items with the path of their container, and its whitespace if it was empty. */
  readonly added: readonly (string | { readonly path: string[]; readonly text: string; readonly gap?: string })[];
}

export function originFrom({ isNew, mode, folder, added }: EarlierEdit): Origin {
  const items = added.filter((one) => typeof one !== 'string');
  const created = items.flatMap(({ path, text }) => {
    const [, key] = /^(".*"): (?:\{\}|\[\])$/.exec(text) ?? [];
    return key === undefined ? [] : [[...path, JSON.parse(key) as string]];
  });
  const empties = items.flatMap(({ path, gap }) =>
    gap === undefined || created.some((one) => isDeepStrictEqual(one, path)) ? [] : [{ path, gap }],
  );
  const extras = items.some(({ text }) => text === '"version": 1') ? [['version']] : [];
  return { isNew, mode, folder, empties, extras, wasEmpty: isNew };
}
