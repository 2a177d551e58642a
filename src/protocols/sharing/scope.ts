import * as v from 'valibot';
import { oneOf } from '../../base/checks/arguments.ts';

/** The schema of the `scope` option, which selects the nodes that share a variable, breaker, limit or monitor. */
export const scope = v.optional(oneOf('node', 'zone', 'cluster'), 'cluster');
