/**
 * Before a simulation leaps over idle time, each renewal says by how much (`testing/idle-time.ts`). To a process that
 * has never leapt, such a command is malformed.
 */

import type { Value } from '../../../base/value.ts';

let isAllowed = false;

/** It holds for all machines of the process, because any of them may replay a simulated log. */
export function allowRenewalsAhead(): void {
  isAllowed = true;
}

/** Takes `aheadMs` out of a command that has it. */
export function splitAhead(command: Value): { readonly aheadMs: number; readonly value: Value } | undefined {
  if (!isAllowed) return undefined;
  const { aheadMs, ...value } = command as Record<string, Value>;
  return typeof aheadMs === 'number' ? { aheadMs, value } : undefined;
}
