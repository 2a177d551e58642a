/** The agents of this process: their registrations, and their handlers, which are never replicated. */

import { ignorePromise } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import type { AgentId } from '../../base/value.ts';
import type { AgentMetadata, AgentRecord } from '../../crdt/registry/record.ts';
import type { AgentHandler, InputSchemas, LocalHandlers } from '../messaging/messaging.ts';
import type { LostEvent, Registration } from './registry.ts';

/** The registry operations that a registration needs. */
export interface RegistrationOwner<Custom> {
  update(registration: OwnRegistration<Custom>, changes: Partial<AgentMetadata<Custom>>): Promise<void>;
  unregister(registration: OwnRegistration<Custom>): Promise<void>;
}

export class OwnRegistration<Custom> implements Registration<Custom> {
  readonly id: AgentId;
  readonly handler: AgentHandler;
  /** The registry keeps this record current. The last one stays readable after the registration ends. */
  record: AgentRecord<Custom>;
  /** The registry clears this flag when the registration ends. */
  active = true;
  /** The schemas that validate the agent's messages. Set by the registry. */
  schemas: InputSchemas | undefined;
  /** True while messaging reports that the handlers hang. This does not change `record`. */
  hanging = false;
  readonly #owner: RegistrationOwner<Custom>;
  readonly #onListenerError: (error: unknown, type: string) => void;
  /** Created lazily: a node can have thousands of registrations, and few have listeners. */
  #events: Emitter<{ lost: LostEvent }> | undefined;
  #lost: LostEvent | undefined;

  constructor(
    record: AgentRecord<Custom>,
    handler: AgentHandler,
    owner: RegistrationOwner<Custom>,
    onListenerError: (error: unknown, type: string) => void,
  ) {
    this.id = record.id;
    this.handler = handler;
    this.record = record;
    this.#owner = owner;
    this.#onListenerError = onListenerError;
  }

  update(changes: Partial<AgentMetadata<Custom>>): Promise<void> {
    const updated = this.#owner.update(this, changes);
    ignorePromise(updated);
    return updated;
  }

  unregister(): Promise<void> {
    const gone = this.#owner.unregister(this);
    ignorePromise(gone);
    return gone;
  }

  onLost(listener: (event: LostEvent) => void): () => void {
    if (this.#lost !== undefined) {
      listener(this.#lost);
      return () => undefined;
    }
    this.#events ??= new Emitter(this.#onListenerError);
    return this.#events.on('lost', listener);
  }

  /** Ends the registration and notifies the `onLost` listeners. The registry calls this once. */
  lose(event: LostEvent): void {
    this.active = false;
    this.#lost = event;
    this.#events?.emit('lost', event);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.active) await this.unregister();
  }
}

export class OwnAgents<Custom> implements LocalHandlers {
  readonly #registrations = new Map<AgentId, OwnRegistration<Custom>>();
  /** Handlers of the library itself, which are called at a node and are not registered. */
  readonly services = new Map<AgentId, AgentHandler>();
  readonly #events: Emitter<{ gone: AgentId; hanging: OwnRegistration<Custom> }>;

  constructor(onListenerError: (error: unknown, type: string) => void) {
    this.#events = new Emitter(onListenerError);
  }

  get size(): number {
    return this.#registrations.size;
  }

  get(id: AgentId): AgentHandler | undefined {
    return this.#registrations.get(id)?.handler ?? this.services.get(id);
  }

  schemas(id: AgentId): InputSchemas | undefined {
    return this.#registrations.get(id)?.schemas;
  }

  onGone(listener: (id: AgentId) => void): () => void {
    return this.#events.on('gone', listener);
  }

  setHanging(id: AgentId, hanging: boolean): void {
    const registration = this.#registrations.get(id);
    if (registration === undefined || registration.hanging === hanging) return;
    registration.hanging = hanging;
    this.#events.emit('hanging', registration);
  }

  /** Calls `listener` when an agent is marked as hanging or as recovered. */
  onHanging(listener: (registration: OwnRegistration<Custom>) => void): () => void {
    return this.#events.on('hanging', listener);
  }

  registration(id: AgentId): OwnRegistration<Custom> | undefined {
    return this.#registrations.get(id);
  }

  /** Returns the registration of a local agent. Throws `NOT_REGISTERED`. */
  require(id: AgentId): OwnRegistration<Custom> {
    const registration = this.#registrations.get(id);
    if (registration !== undefined) return registration;
    throw new QuorateError(
      'NOT_REGISTERED',
      `Agent '${id}' is not registered on this node. Only the node that registered an agent can change it.`,
      { id },
    );
  }

  attach(registration: OwnRegistration<Custom>): void {
    this.#registrations.set(registration.id, registration);
  }

  /** Removes the agent without notifying listeners. `announceGone` does that later, unless the removal is undone. */
  detach(registration: OwnRegistration<Custom>): void {
    if (this.#registrations.get(registration.id) === registration) this.#registrations.delete(registration.id);
  }

  announceGone(registration: OwnRegistration<Custom>): void {
    registration.active = false;
    this.#events.emit('gone', registration.id);
  }

  removeAll(): void {
    const registrations = [...this.#registrations.values()];
    this.#registrations.clear();
    for (const registration of registrations) this.announceGone(registration);
  }
}
