/** Entries that are written once. At the end, each that was confirmed is there, unless the scenario has excused it. */
import { type Record, seconds } from '../record.ts';
import type { Workload } from './workload.ts';

export interface Ledger extends Workload {
  /** Allows the loss of what was confirmed in this period, and counts it under `why` if it happens. */
  excuse(why: string, from: number, until: number): void;
}

export function ledger(record: Record): Ledger {
  const confirmed = new Map<string, number>();
  const excuses: { readonly why: string; readonly from: number; readonly until: number }[] = [];
  let next = 0;
  return {
    excuse: (why, from, until) => void excuses.push({ why, from, until }),
    run({ mesh, signal, repeat }) {
      repeat(8, async () => {
        const key = `${next++}`;
        await mesh.coordination.map('ledger').set(key, true, { signal });
        confirmed.set(key, record.now);
        return `wrote ${key}`;
      });
    },
    async verify({ mesh }) {
      const lost = new Map(confirmed);
      for await (const { key } of mesh.coordination.map('ledger').entries()) lost.delete(key);
      const silent = [...lost.values()].filter((at) => {
        const excuse = excuses.find(({ from, until }) => from <= at && at <= until);
        if (excuse !== undefined) record.count(excuse.why);
        return excuse === undefined;
      });
      if (silent.length === 0) return;
      const when = `from ${seconds(Math.min(...silent))} to ${seconds(Math.max(...silent))}`;
      record.violated('ledger', `${silent.length} of ${confirmed.size} confirmed writes are gone, ${when}`);
    },
  };
}
