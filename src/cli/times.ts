/** Lengths of time and points in time, as they are typed. */
import * as v from 'valibot';
import type { Kind } from '../control/field.ts';
import { unitMs } from '../control/shell/join-line.ts';

/** Milliseconds. The unit is required, because a bare 30 may mean days. */
export const period: Kind<number> = {
  schema: v.number("must be a time with its unit, such as 30s, 10m, 1h or 7d; or 'never'"),
  parse(typed) {
    if (typed === 'never') return Number.POSITIVE_INFINITY;
    const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)(ms|[smhd])$/.exec(typed) ?? [];
    return Math.round(Number(amount) * Number(unitMs[unit]));
  },
};

/** Milliseconds since 1970. Without a zone, the same command would mean another moment on another machine. */
export const moment: Kind<number> = {
  schema: v.number('must be an ISO time with its zone, such as 2026-03-01T09:00Z or 2026-03-01T10:00:30+01:00'),
  parse(typed) {
    const [, day] = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/.exec(typed) ?? [];
    // Date.parse takes 30 February for a day in March.
    return day !== undefined && new Date(day).toJSON()?.startsWith(day) ? Date.parse(typed) : typed;
  },
};
