/** What a process of either system does when the parent asks. */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type * as Yjs from 'yjs';
import { machineNow } from '../visibility/side.ts';
import type { Edit } from './edits.ts';

export interface System {
  /** The address through which other processes join. */
  readonly address: string;
  open(): Promise<Yjs.Doc>;
  stop(): Promise<void>;
}

/** A moment at which a copy had so many characters inserted and removed. That number grows with each edit. */
export type Mark = readonly [changed: number, at: number];

export type Commands = ReturnType<typeof commandsOf>;

function commandsOf({ open, stop }: System) {
  let doc: Yjs.Doc;
  let marks: Mark[] = [];
  let onUpdate = (): void => undefined;

  function changed(): number {
    let inserted = 0;
    for (const structs of doc.store.clients.values()) {
      const last = structs.at(-1);
      if (last !== undefined) inserted += last.id.clock + last.length;
    }
    return inserted + (inserted - doc.getText('body').length);
  }

  async function reach(count: number): Promise<void> {
    while (changed() < count) await new Promise<void>((resolve) => (onUpdate = resolve));
  }

  return {
    /** Returns the milliseconds until the document is open and has `count` changed characters. */
    async open(count: number): Promise<number> {
      const started = machineNow();
      doc = await open();
      doc.on('update', () => {
        marks.push([changed(), machineNow()]);
        onUpdate();
      });
      await reach(count);
      return machineNow() - started;
    },
    /** Makes each edit in a transaction and a turn of the event loop of its own. Returns when each one began. */
    async write(edits: readonly Edit[], everyMs: number): Promise<Mark[]> {
      const text = doc.getText('body');
      const begun: Mark[] = [];
      for (const { index, insert, remove } of edits) {
        await (everyMs === 0 ? nextTurn() : pause(everyMs));
        const at = machineNow();
        if (remove === 0) text.insert(index, insert);
        else text.delete(index, remove);
        begun.push([changed(), at]);
      }
      return begun;
    },
    /** Waits for `count` changed characters, and returns when each update since the last call arrived. */
    async read(count: number): Promise<Mark[]> {
      await reach(count);
      const arrived = marks;
      marks = [];
      return arrived;
    },
    text: async (): Promise<string> => doc.getText('body').toString(),
    stop,
  };
}

export function obey(system: System): void {
  const commands = commandsOf(system);
  process.on('message', async ([name, ...values]: [keyof Commands, ...unknown[]]) => {
    process.send?.([await Reflect.apply(commands[name], undefined, values)]);
  });
  process.on('disconnect', () => process.exit(0));
  process.send?.([system.address]);
}
