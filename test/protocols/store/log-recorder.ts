/** `scripts/freeze-logs.ts` adds this to the setup of a release's tests. It writes the logs of each test to `played/`. */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { serialize } from 'node:v8';
import { beforeEach } from 'vitest';
import { UpgradingMachine } from '../../../src/migrate/machine.ts';
import { digestsOf, type Entry, type PlayedLog } from './played-log.ts';

/** The rest of a longer log mostly repeats itself. */
const maxEntries = 600;

const isSame = ([command, { time }]: Entry, other: Entry | undefined): boolean =>
  other?.[1].time === time && Buffer.compare(command, other[0]) === 0;

/** Returns the longest log of each group. */
function longestLogs(logs: Iterable<Entry[]>): Entry[][] {
  const kept: Entry[][] = [];
  for (const log of [...logs].sort((a, b) => b.length - a.length)) {
    const isKnown = kept.some((longer) => log.every((entry, at) => isSame(entry, longer[at])));
    if (!isKnown) kept.push(log);
  }
  return kept;
}

export function recordLogs(): void {
  beforeEach(({ task: { name } }) => {
    const logs = new Map<UpgradingMachine, Entry[]>();
    const { apply } = UpgradingMachine.prototype;
    UpgradingMachine.prototype.apply = function (command, context) {
      // A machine that has rows before its first command has begun from a checkpoint.
      if (!logs.has(this) && !this.hasRows) logs.set(this, []);
      const log = logs.get(this);
      if (log !== undefined && log.length < maxEntries) log.push([Uint8Array.from(command), { ...context }]);
      return apply.call(this, command, context);
    };
    return () => {
      UpgradingMachine.prototype.apply = apply;
      for (const entries of longestLogs(logs.values())) {
        const played: PlayedLog = { name, entries, digests: digestsOf(entries) };
        writeFileSync(`played/${randomUUID()}`, serialize(played));
      }
    };
  });
}
