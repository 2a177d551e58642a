/**
 * Runs the users' state machines inside the coordination machine. Validators declare in the log which machines they
 * have the code for. A machine starts, or moves to a new version, at the command after which all validators have it.
 *
 * Invariants:
 * - The active version of a machine only increases.
 * - A refused command changes no machine.
 * - A replica that lacks the code of an active machine stops.
 */

import * as v from 'valibot';
import { byKey } from '../../../../base/collections/sorted.ts';
import { decodePayload } from '../../../../base/encoding/codec.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Fill } from '../../../../base/reporting/caps.ts';
import type { Value } from '../../../../base/value.ts';
import { FatalApplicationError } from '../../../pbft/application.ts';
import {
  type Answer,
  bytes,
  type CommandContext,
  type Context,
  done,
  knownNode,
  maxValueBytes,
  type Reducer,
  whole,
} from '../../../store/declare.ts';
import { declarationCap, machineBytesCap, machinesShare, maxDeclarationBytes, maxPlainBytes } from './define.ts';
import { refused } from './refusals.ts';
import type { AnyStateMachine, RunningMachine } from './state-machines.ts';

/** The most machines and definitions without the rule `manyMachines`. */
export const maxMachines = 64;
/** An upper bound of an entry in that list, apart from its name. */
const declaredEntryBytes = 12;
/** Reserved: see `migrate/format-machine.ts`. */
export const formatMachineName = 'quorate.format';
/** Only ever declared: it has no code, and never becomes active. */
export const withoutAbsentName = `${formatMachineName}.without-absent`;
/** How many entries of a declaration are kept for these. */
const reservedSlots = 8;

const name = v.pipe(v.string(), v.regex(/^[\w.-]{1,64}$/));
const version = whole(1);
const declared = (most: number) => v.pipe(v.array(v.strictTuple([name, version])), v.maxLength(most));

const commandsWith = (slots: number) =>
  v.variant('kind', [
    v.strictObject({ kind: v.literal('machines.declare'), machines: declared(slots) }),
    v.strictObject({ kind: v.literal('machines.submit'), name, version, command: bytes(maxValueBytes) }),
  ]);
const machineCommand = commandsWith(Number.POSITIVE_INFINITY);
const commandWithReserved = commandsWith(maxMachines + reservedSlots);
const commandWithoutReserved = commandsWith(maxMachines);
const machineQuery = v.variant('kind', [
  v.strictObject({ kind: v.literal('machines.query'), name, version, query: bytes(maxValueBytes) }),
  /** Queries the active version; 0 if there is none. */
  v.strictObject({ kind: v.literal('machines.version'), name }),
]);
const machineSnapshot = v.strictObject({
  declared: v.array(v.strictTuple([knownNode, declared(Number.POSITIVE_INFINITY)])),
  active: v.array(v.strictTuple([name, version, bytes()])),
  failed: v.array(v.string()),
});

export type MachineCommand = v.InferOutput<typeof machineCommand>;
export type MachineQuery = v.InferOutput<typeof machineQuery>;

interface Active {
  readonly version: number;
  readonly running: RunningMachine;
}

export class StateMachinesReducer implements Reducer<MachineCommand, MachineQuery> {
  readonly name = 'machines';
  readonly maxStateBytes = machinesShare;
  readonly queries = machineQuery;
  /** Leaves room for one more plain state of the maximum size. */
  readonly spareBytes = maxPlainBytes;
  /** If false, the format machine counts as one of `maxMachines`. Set it before the first command. */
  hasReservedSlots = true;
  /** If false, `maxMachines` applies. Set it before the first command. */
  hasManyMachines = true;
  readonly #declarationBytes: number;
  /** By name and version. */
  readonly #definitions = new Map<string, AnyStateMachine>();
  readonly #declared = new Map<NodeId, readonly (readonly [string, number])[]>();
  readonly #active = new Map<string, Active>();
  /** Versions whose migration failed. They are retried only when declared again, so all replicas retry together. */
  readonly #failed = new Set<string>();
  /** The validators for which `#activate` last ran. Not state: running it again changes nothing. */
  #settledFor: readonly NodeId[] | undefined;

  /** Throws `INVALID_OPTIONS` for one definition given twice, or too many. */
  constructor(definitions: readonly AnyStateMachine[]) {
    this.#declarationBytes = definitions.reduce((sum, one) => sum + one.name.length + declaredEntryBytes, 0);
    if (this.#declarationBytes > maxDeclarationBytes) rejectDefinitions(definitions);
    this.define(definitions);
  }

  /** Adds the code of machines, before the first command. */
  define(definitions: readonly AnyStateMachine[]): void {
    for (const definition of definitions) {
      const id = idOf(definition.name, definition.version);
      if (this.#definitions.has(id)) rejectDefinitions(definitions);
      this.#definitions.set(id, definition);
    }
  }

  get commands(): typeof machineCommand {
    if (this.hasManyMachines) return machineCommand;
    return this.hasReservedSlots ? commandWithReserved : commandWithoutReserved;
  }

  apply(command: MachineCommand, context: CommandContext): Answer {
    if (command.kind === 'machines.declare') return this.#declare(command.machines, context);
    this.#activate(context);
    const active = this.#active.get(command.name);
    if (active === undefined || active.version < command.version) return this.#missing(command, context.validators);
    const decoded = decodePayload(command.command);
    const { client } = context;
    if (!decoded.ok) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    const { risingDate: time, nextToken } = context;
    return answerOf(command.name, active.running.apply(decoded.value, { time, client, nextToken }, context));
  }

  query(query: MachineQuery): Answer {
    const active = this.#active.get(query.name);
    if (query.kind === 'machines.version') return done(active?.version ?? 0);
    if (active === undefined || active.version < query.version) return this.#missing(query, []);
    const decoded = decodePayload(query.query);
    if (!decoded.ok) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    return answerOf(query.name, active.running.query(decoded.value));
  }

  /** Returns the active version of a machine, or 0. */
  versionOf(of: string): number {
    return this.#active.get(of)?.version ?? 0;
  }

  hasDeclared(node: NodeId, of: string, at: number): boolean {
    return this.#declared.get(node)?.some(([given, which]) => given === of && which === at) === true;
  }

  /** Returns true if this validator has declared anything. */
  knows(node: NodeId): boolean {
    return this.#declared.has(node);
  }

  /** Declarations do not count: validators repeat them at each start. */
  isBlank(): boolean {
    return [...this.#active].every(([of, { version: at, running }]) => {
      return Buffer.compare(running.snapshot(), this.#code(of, at).start().snapshot()) === 0;
    });
  }

  fills(): Fill[] {
    const bytes = this.#active.values().reduce((sum, { running }) => sum + (running.bytes ?? 0), 0);
    return [
      { ...declarationCap, used: this.#declarationBytes },
      { ...machineBytesCap, used: bytes },
    ];
  }

  snapshot(): Value {
    return {
      declared: [...this.#declared].sort(byKey),
      active: [...this.#active]
        .map(([of, active]) => [of, active.version, active.running.snapshot()] as const)
        .sort(byKey),
      failed: [...this.#failed].sort(),
    };
  }

  restore(snapshot: Value): void {
    const state = v.parse(machineSnapshot, snapshot);
    this.#settledFor = undefined;
    this.#declared.clear();
    for (const [node, machines] of state.declared) this.#declared.set(node, machines);
    this.#failed.clear();
    for (const id of state.failed) this.#failed.add(id);
    this.#active.clear();
    for (const [of, at, stored] of state.active) {
      const running = this.#code(of, at).start();
      running.restore(stored);
      this.#active.set(of, { version: at, running });
    }
  }

  #declare(machines: readonly (readonly [string, number])[], context: CommandContext): Answer {
    const { client, validators } = context;
    if (!validators.includes(client)) {
      return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
    }
    for (const node of this.#declared.keys()) if (!validators.includes(node)) this.#declared.delete(node);
    if (machines.length === 0) this.#declared.delete(client);
    else this.#declared.set(client, machines);
    for (const [of, at] of machines) this.#failed.delete(idOf(of, at));
    this.#settledFor = undefined;
    this.#activate(context);
    return done();
  }

  /** Activates the machines that all validators have, in the highest version that works. Reruns for new validators. */
  #activate(context: Context): void {
    const { validators } = context;
    if (this.#settledFor === validators) return;
    this.#settledFor = validators;
    const [first] = validators;
    const candidates = first === undefined ? [] : [...(this.#declared.get(first) ?? [])].sort((a, b) => b[1] - a[1]);
    for (const [of, at] of candidates) {
      const before = this.#active.get(of);
      if (before !== undefined && before.version >= at) continue;
      if (of === withoutAbsentName || (before === undefined && !this.#hasSlotFor(of))) continue;
      if (this.#failed.has(idOf(of, at)) || !validators.every((node) => this.hasDeclared(node, of, at))) continue;
      const running = this.#code(of, at).start();
      if (before !== undefined && !migrated(running, before)) {
        this.#failed.add(idOf(of, at));
        continue;
      }
      this.#active.set(of, { version: at, running });
      context.emit(topicOf(of), { version: at });
    }
  }

  #hasSlotFor(of: string): boolean {
    if (this.hasManyMachines) return true;
    if (!this.hasReservedSlots) return this.#active.size < maxMachines;
    return of === formatMachineName || this.#active.size - Number(this.#active.has(formatMachineName)) < maxMachines;
  }

  #missing(wanted: { readonly name: string; readonly version: number }, validators: readonly NodeId[]): Answer {
    const waitingFor = validators.filter((node) => !this.hasDeclared(node, wanted.name, wanted.version));
    const active = this.#active.get(wanted.name)?.version;
    return refused('STATE_MACHINE_MISSING', { name: wanted.name, version: wanted.version, active, waitingFor });
  }

  /** Returns a machine's definition. All other validators have it, so a replica without it must stop. */
  #code(of: string, at: number): AnyStateMachine {
    const definition = this.#definitions.get(idOf(of, at));
    if (definition !== undefined) return definition;
    const why = `The group runs state machine '${of}' in version ${at}, which this process does not define. Start a program that defines it in coordination.machines, or 'quorate up --load FILE' with a FILE that exports it in 'machines'.`;
    throw new FatalApplicationError(why, {
      cause: new QuorateError('STATE_MACHINE_MISSING', why, { name: of, version: at }),
    });
  }
}

export const topicOf = (machine: string): string => `machines/${machine}`;
const idOf = (of: string, at: number): string => `${of}@${at}`;

function rejectDefinitions(definitions: readonly AnyStateMachine[]): never {
  const why = `Give each name and version of a state machine once, and no more than fit into a list of ${maxDeclarationBytes} bytes.`;
  throw new QuorateError('INVALID_OPTIONS', why, { given: definitions.map((one) => idOf(one.name, one.version)) });
}

/** Migrates the state. Returns false, at every replica alike, if that fails; the old version then stays active. */
function migrated(running: RunningMachine, before: Active): boolean {
  // biome-ignore lint/plugin/no-swallowed-errors: the application's code may throw anything, and replicas must not differ.
  try {
    running.migrate(before.running.snapshot(), before.version);
    return true;
  } catch {
    return false; // Commands for the new version are refused as not active.
  }
}

const answerOf = (machine: string, answer: Answer): Answer =>
  answer.ok ? answer : refused(answer.code, { machine, ...answer.data });
