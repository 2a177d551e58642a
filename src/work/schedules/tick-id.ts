/** The id of the work that a tick starts. Its last part is a token, so it never repeats. */

import { parseIsoTime } from '../../base/encoding/canonical-forms.ts';

export const tickId = (schedule: string, at: number, token: number): string =>
  `${schedule}@${new Date(at).toISOString()}#${token}`;

/**
 * Tells work which tick it is for, given its run's id, its task's key or its call's idempotency key. `at` is in
 * milliseconds since 1970. Returns undefined for an id of another form.
 *
 * @example
 * mesh.workflows.define('digest', async (flow) => flow.step('send', () => send(tickOf(flow.id)?.at)));
 */
export function tickOf(id: string | undefined): { readonly schedule: string; readonly at: number } | undefined {
  const [, schedule, time = ''] = /^(.+)@(\d{4}-\d\d-\d\dT[\d:.]{12}Z)#\d+$/s.exec(id ?? '') ?? [];
  const at = parseIsoTime(time);
  return schedule === undefined || at === undefined ? undefined : { schedule, at };
}
