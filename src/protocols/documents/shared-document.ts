/** Adds the members of `SharedDocument` to the `Y.Doc` of a handle. */
import { ignoring } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { Deadline, firstOf, untilAborted } from '../../base/runtime/waiting.ts';
import { countersOf } from '../../crdt/documents/counters/counters.ts';
import type { CounterWriter } from '../../crdt/documents/counters/writer.ts';
import type { DocumentSaveOptions, DocumentSyncOptions, SharedDocument } from './documents.ts';
import type { Handle } from './handle.ts';
import type { Hub } from './hub.ts';
import { deleted } from './keeper.ts';
import { checkSave, checkSync } from './parts.ts';
import type { Room } from './room.ts';

export interface SharedDocumentParts {
  readonly name: string;
  /** As in the call of `open`. */
  readonly durable: boolean;
  readonly room: Room;
  readonly handle: Handle;
  readonly clock: Clock;
  /** Returns the hub, if that keeps this document in place of this mesh's validators. */
  readonly hub: () => Hub | undefined;
  /** Has this mesh's validators keep the document from now on. */
  readonly makeDurable: (signal: AbortSignal) => Promise<void>;
  readonly isDeleted: () => boolean;
  readonly counterWriter: () => CounterWriter;
  /** Called once. `isAwaited` says whether the application gets the error of `closing`. */
  readonly onClose: (closing: Promise<void>, isAwaited: () => boolean) => void;
}

/** Runs `wait` with a signal that aborts at the timeout. `text` says what has not happened by then. */
export async function inTime(
  clock: Clock,
  { timeoutMs, signal }: ReturnType<typeof checkSync>,
  text: string,
  wait: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const late = (): Error =>
    new QuorateError('TIMED_OUT', `${text} in ${timeoutMs} ms. It keeps trying.`, { afterMs: timeoutMs });
  using deadline = new Deadline(clock, timeoutMs, late);
  const over = firstOf(deadline.signal, signal);
  await untilAborted(wait(over), over);
}

export function sharedDocumentOf(parts: SharedDocumentParts): SharedDocument {
  const { name, room, handle, clock, hub, isDeleted } = parts;
  const { doc, awareness } = handle;
  let closing: Promise<void> | undefined;
  let isAwaited = false;

  function checkNotClosed(): void {
    if (closing === undefined) return;
    if (isDeleted()) throw deleted(name);
    throw new QuorateError('STOPPED', `Document '${name}' is closed, and later edits are not kept. Open it again.`);
  }
  const needsValidators = (): boolean => parts.durable && hub() === undefined;
  const handIn = (to: Hub, options: ReturnType<typeof checkSync>): Promise<void> =>
    inTime(clock, options, `The edits of document '${name}' are on this disk, but have not reached the hub`, (signal) =>
      to.handIn(name, signal),
    );

  async function saved(options?: DocumentSaveOptions): Promise<void> {
    const { durable = parts.durable, ...waiting } = checkSave(options);
    checkNotClosed();
    const to = hub();
    if (to !== undefined) {
      await untilAborted(room.saved(handle, false), waiting.signal);
      if (durable) await handIn(to, waiting);
      if (isDeleted()) throw deleted(name);
    } else if (options === undefined) await room.saved(handle, durable);
    else {
      await inTime(clock, waiting, `Document '${name}' was not saved`, async (signal) => {
        if (durable && !parts.durable) await parts.makeDurable(signal);
        checkNotClosed();
        await room.saved(handle, durable);
      });
    }
  }

  async function synced(options?: DocumentSyncOptions): Promise<void> {
    const waiting = checkSync(options);
    checkNotClosed();
    await inTime(clock, waiting, `Document '${name}' has not caught up with its holders`, async (signal) => {
      await room.synced(handle, needsValidators(), signal);
      await hub()?.exchange(name);
    });
    if (isDeleted()) throw deleted(name);
    handle.flush();
  }

  async function close(): Promise<void> {
    const to = closing === undefined && parts.durable ? hub() : undefined;
    isAwaited = true;
    if (closing === undefined) doc.destroy();
    await closing;
    if (to !== undefined) await handIn(to, checkSync(undefined));
  }

  doc.on('destroy', () => {
    if (closing !== undefined) return;
    closing = room.close(handle, needsValidators()).catch(ignoring(isDeleted));
    parts.onClose(closing, () => isAwaited);
  });
  const counters = countersOf(doc, parts.counterWriter);
  return Object.assign(doc, counters, { name, awareness, saved, synced, close, [Symbol.asyncDispose]: close });
}
