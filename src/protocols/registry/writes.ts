/**
 * Changes to the agents of this node. Each change has two phases. `accept` validates the input, which may wait for the
 * application's schema, and returns a step. The step is then applied synchronously and atomically. So if two
 * registrations race for an id, exactly one wins.
 *
 * An applied step can be undone until it is committed. Messaging is notified of a removed handler only on commit, so it
 * never observes an undone step.
 */

import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { HybridClock } from '../../base/runtime/hlc.ts';
import { equalValues } from '../../base/selection/criteria.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { type AgentRecord, makeRecord, type RecordFields, type StrongClaim } from '../../crdt/registry/record.ts';
import type { AgentHandler, InputSchemas } from '../messaging/messaging.ts';
import { type Accepted, acceptChanges, acceptRegistration, type CustomSchema } from './metadata.ts';
import { type OwnAgents, OwnRegistration, type RegistrationOwner } from './own-agents.ts';
import type { BatchOperation } from './registry.ts';

/** A change that has been applied and can still be undone. */
export interface Applied<Custom> {
  readonly registration?: OwnRegistration<Custom>;
  undo(): void;
  /** Makes the change final and notifies listeners. If it releases a lease, it returns a promise for the release. */
  commit(): Promise<void> | undefined;
}

/** Applies the change. If it throws, nothing has changed. */
export type Step<Custom> = () => Applied<Custom>;

/** Publishes the records of this node. Each method is atomic: if it throws, nothing has changed. */
export interface RecordSink {
  write(record: AgentRecord, listing?: Listing): void;
  erase(id: AgentId): void;
}

/** Keeps ids for the agents that have a right to them. */
export interface IdGate {
  /** Throws or rejects if the application may not register this id here. */
  check(id: AgentId): Promise<void> | undefined;
  /** Returns whether the record of another node counts. `isShown` says whether its last one did. */
  admits(record: AgentRecord, isShown: boolean): boolean;
}

export interface WritesDependencies<Custom> {
  readonly self: NodeId;
  /** The zone of this node. Its agents inherit it. */
  readonly zone: string;
  readonly hlc: HybridClock;
  /** Validates the `custom` metadata of agents registered here. */
  readonly schema?: CustomSchema<Custom> | undefined;
  /** Maximum number of agents on this node. */
  readonly maxAgents: number;
  /** Receives exceptions thrown by the application's listeners. */
  readonly onListenerError: (error: unknown, type: string) => void;
}

interface WritesOptions<Custom> extends WritesDependencies<Custom> {
  readonly sink: RecordSink;
  readonly own: OwnAgents<Custom>;
  readonly gates: readonly IdGate[];
  readonly assertRunning: () => void;
  /** Releases a name that the validators granted. */
  readonly releaseName: (id: AgentId) => Promise<void>;
  readonly find: (id: AgentId) => AgentRecord | undefined;
  /** Returns the display name of a node. */
  readonly nameOf: (node: NodeId) => string;
}

/** How an id is claimed. */
export interface IdClaim {
  /** The validators' lease, if there is one. */
  readonly strong?: StrongClaim | undefined;
  /** The timestamp of the claim. Of two claims without a lease, the earlier one wins. Default: now. */
  readonly at?: number;
  readonly listing?: Listing | undefined;
}

/** Other nodes hear of a record a moment later (`late-entries.ts`), or not at all (`unlisted.ts`). Default: at once. */
export type Listing = 'late' | 'none';

const nothingToDo = (): undefined => undefined;

export class Writes<Custom> implements RegistrationOwner<Custom> {
  readonly #options: WritesOptions<Custom>;

  constructor(options: WritesOptions<Custom>) {
    this.#options = options;
  }

  async accept(operation: BatchOperation<Custom>): Promise<Step<Custom>> {
    switch (operation?.op) {
      case 'register':
        return this.registerOwn(operation.id, operation.handler, operation.metadata);
      case 'update':
        return this.#acceptUpdate(operation.id, operation.changes);
      case 'unregister':
        return () => this.#release(operation.id);
      default:
        throw new QuorateError('INVALID_ARGUMENT', "An operation's `op` must be 'register', 'update' or 'unregister'.");
    }
  }

  /** Like `register`, for an agent of the application, whose id may be kept for another. */
  registerOwn(...[id, ...rest]: Parameters<Writes<Custom>['register']>): Promise<Step<Custom>> {
    const checks = typeof id === 'string' ? this.#options.gates.flatMap((gate) => gate.check(id) ?? []) : [];
    return checks.length === 0
      ? this.register(id, ...rest)
      : Promise.all(checks).then(() => this.register(id, ...rest));
  }

  /** Validates a registration. `claim` is called when the returned step is applied. */
  async register(
    id: AgentId,
    handler: AgentHandler,
    metadata: unknown,
    claim: () => IdClaim = () => ({}),
  ): Promise<Step<Custom>> {
    const { zone, schema } = this.#options;
    const accepted = await acceptRegistration(id, handler, metadata ?? {}, zone, schema);
    return () => this.#claim(id, handler, accepted, claim());
  }

  async #acceptUpdate(id: AgentId, changes: unknown): Promise<Step<Custom>> {
    const { own, schema } = this.#options;
    const accepted = await acceptChanges(id, own.get(id), changes, schema);
    return () => this.#change(id, accepted);
  }

  async update(registration: OwnRegistration<Custom>, changes: unknown): Promise<void> {
    const { id } = registration;
    this.#options.assertRunning();
    const step = await this.#acceptUpdate(id, changes);
    // The id may have been registered again in the meantime. Do not modify the new registration.
    if (!registration.active) {
      const text = `This registration of '${id}' has ended: it was unregistered, or its id was lost. Register the agent again.`;
      throw new QuorateError('NOT_REGISTERED', text, { id });
    }
    await step().commit();
  }

  async unregister(registration: OwnRegistration<Custom>): Promise<void> {
    if (registration.active) await this.#release(registration.id).commit();
  }

  #claim(
    id: AgentId,
    handler: AgentHandler,
    { fields, schemas }: Accepted<RecordFields>,
    { strong, at, listing }: IdClaim,
  ): Applied<Custom> {
    const { own, sink, self, maxAgents, onListenerError } = this.#options;
    this.#options.assertRunning();
    const holder = this.#options.find(id);
    // A lease overrides another node's claim that has no lease, or an older lease.
    const isGranted = strong !== undefined && (holder?.strong?.token ?? 0) < strong.token;
    const isEarlier = at !== undefined && holder !== undefined && holder.strong === undefined && at < holder.claimedAt;
    if (holder !== undefined && (holder.node === self || !(isGranted || isEarlier))) {
      throw new QuorateError(
        'ALREADY_REGISTERED',
        `Agent '${id}' is already registered on ${holder.node === self ? 'this node' : `node ${this.#options.nameOf(holder.node)}`}. Choose another id, or unregister that one first.`,
        { id, node: holder.node },
      );
    }
    if (own.size >= maxAgents) {
      throw new QuorateError(
        'LIMIT_EXCEEDED',
        `Agent '${id}' cannot be registered: this node has ${own.size} agents, the most allowed. Unregister some, use more nodes, or raise registry.maxAgentsPerNode.`,
        { id, limit: maxAgents },
      );
    }
    const record = makeRecord(id, self, fields, at ?? this.#options.hlc.now(), strong);
    const registration = new OwnRegistration(asCustom<Custom>(record), handler, this, onListenerError);
    registration.schemas = schemas;
    own.attach(registration); // The handler must exist before the record becomes visible.
    try {
      sink.write(record, listing);
    } catch (error) {
      own.detach(registration);
      throw error;
    }
    const undo = (): void => {
      sink.erase(id);
      own.detach(registration);
      registration.active = false; // No call can have reached it, because the batch ran synchronously.
    };
    return { registration, undo, commit: nothingToDo };
  }

  #change(id: AgentId, { fields, schemas }: Accepted<Partial<RecordFields>>): Applied<Custom> {
    const { own, sink } = this.#options;
    this.#options.assertRunning();
    const registration = own.require(id);
    const before = registration.record as AgentRecord<unknown> as AgentRecord;
    const names = Object.keys(fields) as (keyof RecordFields)[];
    if (schemas === undefined && names.every((name) => equalValues(fields[name] as Value, before[name] as Value))) {
      return { undo: nothingToDo, commit: nothingToDo };
    }
    const after = makeRecord(id, before.node, { ...before, ...fields }, before.claimedAt, before.strong);
    const schemasBefore = registration.schemas;
    const put = (record: AgentRecord, checking: InputSchemas | undefined): void => {
      sink.write(record);
      registration.record = asCustom<Custom>(record);
      registration.schemas = checking;
    };
    put(after, schemas === undefined ? schemasBefore : { ...schemasBefore, ...schemas });
    return { undo: () => put(before, schemasBefore), commit: nothingToDo };
  }

  #release(id: AgentId): Applied<Custom> {
    const { own, sink, releaseName } = this.#options;
    this.#options.assertRunning();
    const registration = own.require(id);
    sink.erase(id);
    own.detach(registration);
    const undo = (): void => {
      own.attach(registration);
      sink.write(registration.record as AgentRecord<unknown> as AgentRecord);
    };
    const commit = (): Promise<void> | undefined => {
      own.announceGone(registration);
      return registration.record.strong === undefined ? undefined : releaseName(id);
    };
    return { undo, commit };
  }
}

/** Casts a record to the application's `Custom` type. The type is checked only if the application gave a schema. */
export function asCustom<Custom>(record: AgentRecord): AgentRecord<Custom> {
  return record as AgentRecord<unknown> as AgentRecord<Custom>;
}
