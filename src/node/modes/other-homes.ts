/** The homes that this node follows on demand, as a client only. */

import { QuorateError, stopped } from '../../base/errors.ts';
import { validatorsBehind } from '../../migrate/format-machine.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { type CoordinationParts, coordinationOver } from '../../protocols/coordination/primitives.ts';
import { nameOfGroup } from '../../protocols/store/group/definition.ts';
import { GroupValidators } from '../../protocols/store/group/group-validators.ts';
import { OutsiderOrdering } from '../../protocols/store/group/outsider-ordering.ts';
import { requireHome, statusOfOutsider } from '../../protocols/store/group/status.ts';
import type { Store } from '../../protocols/store/store.ts';
import type { Home } from '../../work/homes/homes.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import { createMachine } from '../reducers.ts';
import { stateMachines, storeFor, verifyWith } from '../wiring/store.ts';
import type { CommonParts } from './followed-group.ts';
import { entriesOf } from './home-entries.ts';

interface OtherHome {
  readonly primitives: CoordinationParts;
  readonly ordering: OutsiderOrdering;
  readonly store: Store;
}

export class OtherHomes<Custom> {
  /** The homes that have been used, by name. */
  readonly followed = new Map<string, OtherHome>();
  readonly #assembly: Assembly<Custom>;
  readonly #host: Host;
  readonly #parts: CommonParts;
  readonly #homes = new Map<string, Home>();
  #isStopped = false;

  constructor(assembly: Assembly<Custom>, host: Host, parts: CommonParts) {
    this.#assembly = assembly;
    this.#host = host;
    this.#parts = parts;
  }

  /** The home need not be announced: it may be cut off, and is followed as soon as it appears. */
  at(name: string): Home {
    const known = this.#homes.get(name);
    if (known !== undefined) return known;
    this.#requireRoomFor(name);
    const other = (): OtherHome => this.followed.get(name) ?? this.#follow(name);
    const home = {
      name,
      get store(): Store {
        return other().store;
      },
      get coordination(): Coordination {
        return other().primitives.coordination;
      },
    };
    this.#homes.set(name, home);
    return home;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.followed.values().map((other) => other.primitives.stop().then(() => other.ordering.stop())));
  }

  /** Each home needs a node. So the limit on nodes also bounds the names that no member has. */
  #requireRoomFor(name: string): void {
    const { maxNodes } = this.#assembly.options.registry;
    if (this.#homes.size < maxNodes || this.#parts.membership.members().some(({ home }) => home === name)) return;
    const text = `No member belongs to the home '${name}', and this node has been asked for ${this.#homes.size} homes already. Check the name, or raise registry.maxNodes.`;
    throw new QuorateError('LIMIT_EXCEEDED', text, { home: name, limit: maxNodes });
  }

  #follow(name: string): OtherHome {
    if (this.#isStopped) throw stopped();
    const { membership, directory } = this.#parts;
    const nameOf = (node: string): string => membership.nameOf(node);
    const ordering = this.#makeOrdering(name);
    const store = storeFor(this.#assembly, ordering, this.#host, nameOf, directory, {
      home: name,
      checkReach: () => requireHome(name, ordering, membership, this.#host.network),
      group: ordering,
    });
    const primitives = coordinationOver(store, {
      validators: new GroupValidators(ordering, nameOf),
      validatorsBehind: (within) => validatorsBehind(store.client, within),
      status: () => statusOfOutsider(ordering),
    });
    const other = { primitives, ordering, store };
    this.followed.set(name, other);
    ordering.start().catch((error: unknown) => store.onError(error, `following the home '${name}'`));
    return other;
  }

  #makeOrdering(home: string): OutsiderOrdering {
    const { options, clock, rng, onError } = this.#assembly;
    const { identity, defer } = this.#host;
    const { membership, networks, verifier, onMisbehaviour } = this.#parts;
    return new OutsiderOrdering({
      ...keepsNothing,
      home,
      isOutsider: true,
      identity,
      meshName: nameOfGroup(options.mesh, home),
      network: networks.ofOutsider(home),
      entries: { ...entriesOf(this.#parts, home), set: ignore, delete: ignore, dropHistory: ignore },
      clock,
      rng,
      verifier,
      defer,
      nameOf: (node) => membership.nameOf(node),
      ensureConnected: (peer, signal) => membership.ensureConnected(peer, signal),
      makeMachine: () => createMachine(verifyWith(verifier), stateMachines(this.#assembly)),
      options: {
        founders: undefined,
        pinned: undefined,
        timeoutMs: options.coordination.timeoutMs,
        trustChanges: false,
      },
      onMisbehaviour,
      onListenerError: onError,
      // The members of a home report what happens to its group.
      log: (_level, message, data) => options.logger.debug(message, { ...data, home }),
      onEvent: ignore,
    });
  }
}

function ignore(): void {}

function neverValidates(): never {
  throw new Error('An outsider never validates.');
}

const keepsNothing = {
  memory: { load: async () => undefined, save: async () => undefined },
  validatedBefore: async () => false,
  validatorSince: neverValidates,
  loadMachine: neverValidates,
  openLog: neverValidates,
  stores: { openStore: neverValidates, removeStore: neverValidates },
};
