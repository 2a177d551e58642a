/** Logs that the validators of a release have executed in its simulations (`scripts/freeze-logs.ts`), and their replay. */
import { createHash } from 'node:crypto';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { loadMigrations } from '../../../src/migrate/reducers.ts';
import { createMachine } from '../../../src/node/reducers.ts';
import type { CommandContext } from '../../../src/protocols/pbft/application.ts';

await loadMigrations();

export type Entry = readonly [command: Uint8Array, context: CommandContext];

export interface PlayedLog {
  /** The test that has caused it. */
  readonly name: string;
  readonly entries: readonly Entry[];
  readonly digests: readonly string[];
}

const snapshotEvery = 25;

/** Replays a log from its group's founding, and returns a digest of what each command has led to. */
export function digestsOf(entries: readonly Entry[]): string[] {
  const machine = createMachine(() => true, []);
  return entries.map(([command, context], at) => {
    const hash = createHash('sha256').update(machine.apply(command, context));
    const { format, work, storedBytes } = machine;
    hash.update(encodeValue([format, work, storedBytes, machine.takeEvents(), machine.nextDeadline()]));
    if (at % snapshotEvery === 0 || at === entries.length - 1) hash.update(machine.snapshot());
    return hash.digest('hex').slice(0, 6);
  });
}
