/**
 * Checks that a state machine is deterministic enough to be replicated. It applies the same commands to three replicas:
 * one runs continuously, one is sometimes restored from a snapshot, and one is restored before every command. Clocks,
 * randomness and timers throw while the machine runs.
 *
 * The check covers only the code that the commands reach. Include commands for every branch, including rejected ones.
 */
import assert from 'node:assert/strict';
import { freezeAll } from '../base/collections/frozen.ts';
import { decodePayload, encodePayload } from '../base/encoding/codec.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import { type Rng, seededRng } from '../base/runtime/clock.ts';
import type { Value } from '../base/value.ts';
import type {
  RunningMachine,
  StateMachineDefinition,
} from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { Answer } from '../protocols/store/machine/context.ts';

export interface DeterminismOptions<QueryInput> {
  /** Seeds the choice of times, clients and restore points. The same seed repeats a run. Default 1. */
  readonly seed?: number;
  /** Queries to run on all replicas after each command. Default: none. */
  readonly queries?: readonly QueryInput[];
}

/**
 * Throws an `AssertionError` that names the first faulty command. A command is faulty if its reply or state differs
 * between replicas, if it uses a clock, randomness or a timer, or if it changes the state and then throws.
 *
 * @example
 * test('accounts are deterministic', () => checkDeterminism(accounts, commands, { seed: 7 }));
 */
export function checkDeterminism<CommandInput, QueryInput>(
  definition: StateMachineDefinition<CommandInput, unknown, QueryInput, unknown>,
  commands: readonly CommandInput[],
  { seed = 1, queries = [] }: DeterminismOptions<QueryInput> = {},
): void {
  const rng = seededRng(seed);
  const replicas: Replica[] = [
    { name: 'the continuously running replica', restores: () => false, running: definition.start() },
    { name: 'the occasionally restored replica', restores: (chance) => chance < 0.3, running: definition.start() },
    { name: 'the replica restored before every command', restores: () => true, running: definition.start() },
  ];
  const world = { time: 1_700_000_000_000, token: 0 };
  for (const [index, command] of commands.entries()) {
    const where = `command ${index} (${show(command)}, seed ${seed})`;
    restoreSome(definition, replicas, rng.float(), where);
    applyToAll(replicas, encodePayload(command, maxBytes), world, rng, where);
    for (const query of queries) askAll(replicas, query, where);
  }
}

function askAll(replicas: readonly Replica[], query: unknown, after: string): void {
  const where = `query ${show(query)} after ${after}`;
  const asked = encodePayload(query, maxBytes);
  const [before] = snapshots(replicas);
  const answers = replicas.map(({ running }) => fenced(() => running.query(decoded(asked)), where));
  sameForAll(replicas, answers.map(bytesOf), `${where}: the answer`);
  for (const state of snapshots(replicas)) assert.equal(state, before, `${where} changed the state.`);
}

interface Replica {
  readonly name: string;
  readonly restores: (chance: number) => boolean;
  running: RunningMachine;
}

const maxBytes = 64 * 1024 * 1024;
const clients = ['node-a', 'node-b', 'node-c'] as unknown as readonly NodeId[];

function restoreSome(
  definition: { start(): RunningMachine },
  replicas: readonly Replica[],
  chance: number,
  where: string,
): void {
  for (const replica of replicas) {
    if (!replica.restores(chance)) continue;
    const snapshot = replica.running.snapshot();
    replica.running = definition.start();
    replica.running.restore(snapshot);
    const message = `Before ${where}: restoring a snapshot gives a different state.`;
    assert.equal(replica.running.snapshot().toHex(), snapshot.toHex(), message);
  }
}

function applyToAll(
  replicas: readonly Replica[],
  command: Uint8Array,
  world: { time: number; token: number },
  rng: Rng,
  where: string,
): void {
  world.time += rng.below(10_000);
  const client = clients[rng.below(clients.length)] as NodeId;
  const [before] = snapshots(replicas);
  const tokens: number[] = [];
  const answers = replicas.map(({ running }, which) => {
    let token = world.token;
    const context = { time: world.time, client, nextToken: () => ++token };
    const input = decoded(command);
    // Freeze the input for one replica only, so that a machine that mutates its input diverges.
    if (which === 0) freezeAll(input);
    const reaction = fenced(() => running.apply(input, context), where);
    tokens.push(token);
    return reaction;
  });
  sameForAll(replicas, answers.map(bytesOf), `${where}: the answer`);
  sameForAll(replicas, tokens.map(String), `${where}: the number of tokens taken`);
  const after = snapshots(replicas);
  sameForAll(replicas, after, `${where}: the state`);
  const refused = answers[0]?.ok === false;
  if (refused) assert.equal(after[0], before, `${where} was refused, but had changed the state before it threw.`);
  world.token = tokens[0] ?? world.token;
}

function sameForAll(replicas: readonly Replica[], given: readonly string[], what: string): void {
  for (const [index, { name }] of replicas.entries()) {
    assert.equal(given[index], given[0], `${what} differs between ${replicas[0]?.name} and ${name}.`);
  }
}

const snapshots = (replicas: readonly Replica[]): string[] => replicas.map(({ running }) => running.snapshot().toHex());
const bytesOf = (reaction: Answer): string =>
  reaction.ok ? (reaction.value as Uint8Array).toHex() : `refused: ${reaction.code} ${show(reaction.data)}`;

function decoded(bytes: Uint8Array): Value {
  const result = decodePayload(bytes);
  assert.ok(result.ok);
  return result.value;
}

function show(value: unknown): string {
  const text = JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? `${part}n` : part)) ?? String(value);
  return text.length > 200 ? `${text.slice(0, 200)}…` : text;
}

/** Calls `run` with all non-deterministic globals replaced by traps. A trap is detected even if its error is caught. */
function fenced<T>(run: () => T, where: string): T {
  const reached: string[] = [];
  const trap =
    (name: string): (() => never) =>
    () => {
      reached.push(name);
      throw new Error(`${name} is not available in a state machine.`);
    };
  const undo = outside.map(([owner, name]) => replace(owner, name.split('.').at(-1) as string, trap(name)));
  undo.push(replace(process.hrtime, 'bigint', trap('process.hrtime.bigint')));
  undo.push(replace(globalThis, 'Date', fencedDate(trap)));
  try {
    return run();
  } finally {
    for (const restore of undo.reverse()) restore();
    const message = `${where} called ${reached.join(', ')}; use context.time and context.nextToken().`;
    assert.equal(reached.length, 0, message);
  }
}

/** The non-deterministic functions to trap. */
const outside: readonly (readonly [owner: object, name: string])[] = [
  [Math, 'Math.random'],
  [performance, 'performance.now'],
  [crypto, 'crypto.randomUUID'],
  [crypto, 'crypto.getRandomValues'],
  [process, 'process.hrtime'],
  ...['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask', 'fetch'].map(
    (name) => [globalThis, name] as const,
  ),
];

/** Returns a `Date` constructor that accepts explicit times, and traps reads of the current time. */
function fencedDate(trap: (name: string) => () => never): DateConstructor {
  const now = trap('Date.now');
  return new Proxy(Date, {
    construct: (target, given: []) => (given.length === 0 ? trap('new Date()')() : new target(...given)),
    apply: trap('Date()'),
    get: (target, key) => (key === 'now' ? now : Reflect.get(target, key)),
  });
}

function replace(owner: object, key: string, by: unknown): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, key);
  Object.defineProperty(owner, key, { value: by, configurable: true, writable: true });
  return () => {
    if (own === undefined) Reflect.deleteProperty(owner, key);
    else Object.defineProperty(owner, key, own);
  };
}
