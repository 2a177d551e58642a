/** A watch of an ordered map that starts again whenever it ends. */

import { isQuorateError } from '../../../base/errors.ts';
import { type Clock, delay } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import type { MapChange, StrongMap } from '../../coordination/primitives/atoms/atoms.ts';

const restartMs = 1_000;

export interface LastingWatch {
  readonly clock: Clock;
  /** Ends the watch. */
  readonly signal: AbortSignal;
  readonly onChange: (change: MapChange<Value>) => void;
  readonly onError: (error: unknown) => void;
}

export async function keepWatching(map: StrongMap<Value>, watch: LastingWatch): Promise<void> {
  const { clock, signal, onChange, onError } = watch;
  while (!signal.aborted) {
    try {
      for await (const change of map.watch({ signal })) onChange(change);
    } catch (error) {
      // The watch retries transient errors itself, so either the mesh is stopping or the error is unexpected.
      if (!signal.aborted && !isQuorateError(error, 'STOPPED')) onError(error);
    }
    await delay(clock, restartMs, signal);
  }
}
