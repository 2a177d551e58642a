/**
 * Which users of a site have edited a document, as far as an erasure needs to know. It is noted in the document, so
 * that it reaches the hub by whatever path the edits take. Only a user whom the document is named after is named.
 */
import type * as Y from 'yjs';
import { isNamedAfter } from '../../base/access/owned-ids.ts';

const root = 'quorate/editors';
/** Stands for all other users. */
const others = '*';

export function noteEditor(doc: Y.Doc, name: string, subject: string): void {
  const editor = isNamedAfter(name, subject) ? subject : others;
  if (subject !== '' && !doc.getMap(root).has(editor)) doc.getMap(root).set(editor, true);
}

/** Returns the only user who has edited the document, a stand-in for several, or undefined if only programs have. */
export function editorOf(doc: Y.Doc, name: string): string | undefined {
  const [first, ...more] = doc.share.has(root) ? doc.getMap(root).keys() : [];
  return first === undefined || (more.length === 0 && isNamedAfter(name, first)) ? first : others;
}

export const wasEditedBy = (doc: Y.Doc, user: string): boolean => doc.share.has(root) && doc.getMap(root).has(user);
