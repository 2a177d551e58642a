/**
 * Stored commands of every kind must lead to the same answers, events and pages as when they were stored. Otherwise
 * validators of two releases would diverge: raise the format. `RENEW_STORED_LOG=FORMAT` writes that file.
 */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deserialize } from 'node:v8';
import { brotliDecompressSync, gunzipSync, gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeState, decodeValue, encodeState, encodeValue } from '../../../src/base/encoding/codec.ts';
import { encodeReference } from '../../../src/base/encoding/value-reference.ts';
import { inFormat } from '../../../src/migrate/reducers.ts';
import { CoordinationMachine, rowsRootOf } from '../../../src/protocols/store/machine/machine.ts';
import { allReducers, Known, Replica, type Step, stepsWithOperator } from './machine/everything.ts';
import { digestsOf, type PlayedLog } from './played-log.ts';

const replicaIn = (format: number) =>
  new Replica(
    undefined,
    (tree) => new CoordinationMachine(inFormat(format, allReducers()), undefined, { tree, format }),
  );

function outcomeOf(format: number, commands: readonly Step[]) {
  const [replica, told] = [replicaIn(format), createHash('sha256')];
  for (const step of commands) told.update(encodeValue(replica.step(step)));
  const snapshot = replica.machine.snapshot();
  const pages = replica.machine.tree.store.names('', 1_000).length;
  return { told: told.update(snapshot).digest('hex'), root: rowsRootOf(snapshot), pages };
}

async function renew(format: number, file: string) {
  const [replica, known] = [replicaIn(format), new Known()];
  const large = { hash: 'ab'.repeat(32), bytes: 1 << 20 };
  const entries = Array.from({ length: 300 }, (_, n) => [`k${(n * 37) % 300}`, encodeValue('x'.repeat(n))] as const);
  const first = [
    { kind: 'storage.quota', bytes: 1e9 },
    { kind: 'values.reserve', ...large, need: 'new' },
    ...[['large', encodeReference(large)], ...entries].map(([key, value]) => ({
      kind: 'map.set',
      name: 'm',
      key,
      value,
    })),
  ].map((command) => ({ client: 0, afterMs: 0, command }));
  const commands = [...first, ...(await fc.sample(stepsWithOperator, { seed: format, numRuns: 50 })).flat()].map(
    (plan) => {
      const step = { ...plan, command: known.filled(plan) };
      known.learn(step, replica.step(step).answer);
      return step;
    },
  );
  writeFileSync(file, gzipSync(encodeState([commands, outcomeOf(format, commands)])));
}

test.each([6, 7, 8, 9, 10, 11])('commands in format %i lead to what they led to', async (format) => {
  const file = join(import.meta.dirname, `stored-log/format-${format}.gz`);
  if (process.env['RENEW_STORED_LOG'] === String(format)) await renew(format, file);
  const [commands, outcome] = (decodeState(gunzipSync(readFileSync(file))) as { value: unknown }).value as [
    Step[],
    object,
  ];
  expect(commands.length).toBeGreaterThan(1_000);
  expect(outcomeOf(format, commands)).toEqual(outcome);
});

test.each(['da49738e', 'd0f56c56', 'f4040973'])(
  'the logs of the simulations of %s lead to what they led to',
  (release) => {
    const file = join(import.meta.dirname, `stored-log/played-${release}.br`);
    const logs: PlayedLog[] = deserialize(brotliDecompressSync(readFileSync(file)));
    const firstDifferences = logs.flatMap(({ name, entries, digests }) => {
      const at = digestsOf(entries).findIndex((digest, index) => digest !== digests[index]);
      const [command] = entries[at] ?? [];
      return command === undefined ? [] : [{ name, at, command: decodeValue(command) }];
    });
    expect(logs.length).toBeGreaterThan(50);
    expect(firstDifferences).toEqual([]);
  },
);
