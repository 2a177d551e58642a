/** How people name what they export. */
import * as v from 'valibot';
import { readTerm } from '../../../base/terms.ts';
import { dataTypes } from '../api/export.ts';

const isId = (word: unknown): boolean =>
  typeof word === 'string' && /^[^[{]+\//.test(word) && readTerm(word) === undefined;

/** Takes each `KIND/KEY` among the terms for the id of an agent. */
export function withIds<Terms>(where: Terms): Terms | unknown[] {
  const words: unknown[] = [where].flat();
  const ids = words.filter(isId);
  return ids.length === 0 ? where : [{ id: { in: ids } }, ...words.filter((word) => !isId(word))];
}

const problem = `must list some of ${dataTypes.join(', ')}`;
export const onlySchema = v.pipe(v.array(v.picklist(dataTypes, problem), problem), v.nonEmpty(problem));
