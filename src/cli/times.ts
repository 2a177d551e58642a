/** Points in time, as they are typed. */
import * as v from 'valibot';
import type { Kind } from '../control/field.ts';

/** Milliseconds since 1970. Without a zone, the same command would mean another moment on another machine. */
export const moment: Kind<number> = {
  schema: v.number('must be an ISO time with its zone, such as 2026-03-01T09:00Z or 2026-03-01T10:00:30+01:00'),
  parse(typed) {
    const [, day] = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/.exec(typed) ?? [];
    // Date.parse takes 30 February for a day in March.
    return day !== undefined && new Date(day).toJSON()?.startsWith(day) ? Date.parse(typed) : typed;
  },
};
