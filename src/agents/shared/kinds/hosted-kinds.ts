/** The kinds that this node hosts. It announces each to the other nodes, which read that through `KindHosts`. */
import { QuorateError } from '../../../base/errors.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import type { AgentHandler } from '../../../protocols/messaging/messaging.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { KindHost, KindHosts } from '../hosts/kind-hosts.ts';
import type { StateStore } from '../states/state-store.ts';
import type { Metadata } from '../states/terms.ts';
import type { KindConfig } from './kind-options.ts';

/** What an instance gives its kind to make an agent of. */
export interface InstanceContext {
  readonly id: AgentId;
  readonly input: Value;
  /** The state in its stored form. */
  readonly stored: Value;
  readonly store: StateStore;
  /** Aborts when the agent must end on this node. */
  readonly signal: AbortSignal;
  /** These three ask the instance's owner to end it. See `InstanceOwner`. */
  readonly onDone: () => void;
  readonly onFailed: (error: unknown) => void;
  readonly onStale: () => void;
  /** Call it when `MadeAgent.metadata` has changed. */
  readonly onMetadata: () => void;
}

/** Executes the durable calls of an instance. They run outside its mailbox, so a stop must wait for them separately. */
export interface CallRunner {
  readonly isBusy: boolean;
  /** Gives running steps `withinMs` to end, and begins no more. New calls are still stored. */
  finishSteps(withinMs: number): Promise<void>;
  /** Gives running steps `withinMs` to end. Unless a call is parked, it goes on with the agent's next instance. */
  stop(withinMs: number, mayPark: boolean): Promise<void>;
}

export interface MadeAgent {
  readonly handler: AgentHandler;
  /** Returns the fields of the registration that follow the agent's state. */
  readonly metadata?: (() => Metadata) | undefined;
  /** Begins to execute the agent's actions. Returns undefined if its record is lost already. */
  readonly startRunner?: () => CallRunner | undefined;
}

export interface HostedKind {
  readonly config: KindConfig;
  /** What other nodes must know to wake and to call its agents. */
  readonly facts: Partial<KindHost>;
  make(context: InstanceContext): Promise<MadeAgent>;
}

export interface HostedKindsParts {
  readonly hosts: KindHosts;
  readonly homes: Pick<Homes, 'own'>;
  /** The free resources that this node announces are measured. */
  readonly isMeasured: boolean;
}

export class HostedKinds {
  readonly #parts: HostedKindsParts;
  readonly #kinds = new Map<string, HostedKind>();
  readonly byName: ReadonlyMap<string, HostedKind> = this.#kinds;
  #phase: 'staying' | 'leaving' | 'stopped' = 'staying';

  constructor(parts: HostedKindsParts) {
    this.#parts = parts;
  }

  /** Throws `ALREADY_EXISTS`. */
  add(kind: HostedKind): void {
    const { name, replace } = kind.config;
    if (this.#kinds.has(name) && !replace) {
      const text = `This node hosts the kind '${name}' already. Pass 'replace: true' to replace its code, or choose another name.`;
      throw new QuorateError('ALREADY_EXISTS', text, { kind: name });
    }
    this.#announce(kind, this.#phase !== 'staying');
    this.#kinds.set(name, kind);
  }

  /** Announces the kind as leaving while `clear` moves its agents, and then withdraws it, unless it has been replaced. */
  async remove(kind: HostedKind, clear: () => Promise<void>): Promise<void> {
    const { name } = kind.config;
    if (this.#kinds.get(name) !== kind) return;
    this.#announce(kind, true);
    await clear();
    if (this.#kinds.get(name) !== kind) return;
    this.#kinds.delete(name);
    if (this.#phase !== 'stopped') this.#parts.hosts.withdraw(name);
  }

  /** Tells the other nodes to place no more agents here. */
  leave(): void {
    if (this.#phase === 'staying') this.#phase = 'leaving';
    for (const kind of this.#kinds.values()) this.#announce(kind, true);
  }

  stop(): void {
    this.#phase = 'stopped';
  }

  #announce({ config: { name, rules, metadata }, facts }: HostedKind, isLeaving: boolean): void {
    const { capabilities } = metadata;
    const { own } = this.#parts.homes;
    this.#parts.hosts.announce(name, {
      ...facts,
      // The kind keeps its rule when a rollback brings a definition without one.
      ...((facts.home !== undefined || (own && facts.sleeps)) && { servesHome: own?.name ?? rootName }),
      rules,
      capabilities,
      isLeaving,
      isMeasured: this.#parts.isMeasured,
    });
  }
}
