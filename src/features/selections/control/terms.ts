/** The input fields with which operations select. */

import * as v from 'valibot';
import { momentProblem, parseMoment } from '../../../base/moments.ts';
import type { Where } from '../../../base/selection/conditions.ts';
import { conditionsOf, type Vocabulary } from '../../../base/selection/conditions.ts';
import { ofAgents, ofRuns, ofSchedules, ofTasks } from '../../../base/selection/vocabularies.ts';
import { splitTerms } from '../../../base/terms.ts';
import type { Value } from '../../../base/value.ts';
import { criteria, type Kind, option } from '../../../control/field.ts';

const isJson = (given: unknown): boolean => typeof given === 'string' && /^\s*[[{]/.test(given);

/** Terms stay as they were typed, so that the node's clock decides what `1h` means. */
function termsOf(vocabulary: Vocabulary): Kind<Where> {
  return {
    schema: v.pipe(
      v.unknown(),
      v.transform((given) => {
        const where = isJson(given) ? criteria.parse(given as string) : given;
        conditionsOf(where, vocabulary, 0); // This throws `INVALID_CRITERIA`, with its suggestion.
        return where as Where;
      }),
    ),
    jsonSchema: {
      anyOf: [{ type: 'string' }, { type: 'object', additionalProperties: true }, { type: 'array', items: {} }],
    },
    parse: (...words) => (words.length === 0 || (words.length === 1 && isJson(words[0])) ? words[0] : words),
    piped: (all) => (isJson(all) ? all : all.split('\n').flatMap((line) => line.trim() || [])),
  };
}

export const runTerms = termsOf(ofRuns);
export const agentTerms = termsOf(ofAgents);
export const taskTerms = termsOf(ofTasks);
export const scheduleTerms = termsOf(ofSchedules);

/** Milliseconds since 1970. */
export const moment: Kind<number> = {
  schema: v.number(momentProblem),
  parse: (typed) => parseMoment(typed, Date.now()) ?? typed,
};

export const timeOptions = {
  since: option('--since <time>', "only what has last changed since then: 1h, '2 days ago' or an ISO time", moment),
  until: option('--until <time>', 'only what has last changed before then', moment),
};

/** Adds a condition for each of these fields that has a value. */
export function withFields(where: Where, fields: Readonly<Record<string, Value>>): Where {
  const added = Object.entries(fields).flatMap(([field, value]) => (value === undefined ? [] : [{ [field]: value }]));
  if (added.length === 0) return where;
  return [...(typeof where === 'string' ? splitTerms(where) : [where].flat()), ...added];
}
