/**
 * Where the reducers of format 1 differ from today's, for the commands that release d54ad5b0 sent. A command that is
 * refused in a replay although it was accepted, or the reverse, would also change all later tokens and versions.
 */
import * as v from 'valibot';
import { maxLeaseMs } from '../../protocols/store/machine/limits.ts';
import type { AnyReducer } from '../../protocols/store/machine/reducer.ts';
import { whole } from '../../protocols/store/machine/shapes.ts';

const dayMs = 86_400_000;

/** The limits in bytes. The other reducers of format 1 had none. */
const maxBytes: Readonly<Record<string, number>> = {
  map: 64 << 20,
  counter: 12 << 20,
  sequence: 12 << 20,
  proposals: 32 << 20,
};
const unlimited = ['auction', 'barrier', 'grant', 'machines', 'names', 'quotas'];

/** Changes a fresh reducer, and returns it. A reducer that format 1 did not have stays as it is. */
export function withOldBehaviour(reducer: AnyReducer): AnyReducer {
  const { name, commands } = reducer;
  const maxStateBytes = unlimited.includes(name) ? Number.POSITIVE_INFINITY : maxBytes[name];
  if (maxStateBytes !== undefined) Object.assign(reducer, { maxStateBytes, countsBytes: true });
  if (name === 'grant' || name === 'names') {
    const withLongLease = v.pipe(
      v.looseObject({ leaseMs: whole(maxLeaseMs, dayMs) }),
      v.check((command) => v.is(commands, { ...command, leaseMs: maxLeaseMs })),
    );
    Object.assign(reducer, { commands: v.union([commands, withLongLease]) });
  }
  return name === 'grant' ? Object.assign(reducer, { unconfirmedLeaseMs: 10_000 }) : reducer;
}
