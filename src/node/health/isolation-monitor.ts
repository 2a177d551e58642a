/** Logs once when this node is alone and searching for others, and once when it has found them. */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Logger } from '../../base/reporting/log.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { BootstrapStatus } from '../../protocols/membership/bootstrap.ts';
import { isGone, type Member, type Membership } from '../../protocols/membership/membership.ts';

/** Nodes that start together find each other within this many milliseconds. A guess. */
const graceMs = 2_000;
/** The number of grace periods allowed for an address that has not responded yet, or may be about to close. */
const rounds = 4;
/** The operating system accepts connections even for a suspended process. */
const noAnswer = 'no answer yet; the process there may be suspended or overloaded';
/** The maximum number of addresses in the message. */
const maxNamed = 3;

/** A neighbour that is stopping breaks off handshakes. It is forgotten once its port has closed. */
const isUndecided = ({ error, isNeighbour }: BootstrapStatus): boolean => error === undefined || isNeighbour;

export interface IsolationMonitorOptions {
  readonly meshName: string;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn'>;
  /** Returns the status of each bootstrap address. */
  readonly bootstrap: () => readonly BootstrapStatus[];
}

export class IsolationMonitor {
  readonly #membership: Membership;
  readonly #options: IsolationMonitorOptions;
  readonly #unsubscribe: () => void;
  /** Members whose processes have exited. Their absence does not mean that this node is cut off. */
  readonly #ended = new Set<NodeId>();
  #timer: Timer | undefined;
  #warning: string | undefined;
  #round = 0;

  constructor(membership: Membership, options: IsolationMonitorOptions) {
    this.#membership = membership;
    this.#options = options;
    this.#unsubscribe = membership.on('change', ({ member }) => {
      if (this.#isOther(member)) this.#ended.delete(member.id);
      else if (member.state === 'unreachable' && isGone(membership, member.id)) this.#ended.add(member.id);
      if (this.#isOther(member)) this.#onOther();
      else this.#wait();
    });
    this.#wait();
  }

  /** The logged message, for as long as this node is alone. */
  get warning(): string | undefined {
    return this.#warning;
  }

  stop(): void {
    this.#unsubscribe();
    this.#timer?.cancel();
  }

  #wait(): void {
    if (this.#warning === undefined) this.#timer ??= this.#options.clock.after(graceMs, () => this.#check());
  }

  #onOther(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#round = 0;
    if (this.#warning === undefined) return;
    this.#warning = undefined;
    const { logger, meshName } = this.#options;
    logger.warn(`This node is not alone any more: others of mesh '${meshName}' answer.`);
  }

  #check(): void {
    this.#timer = undefined;
    const { bootstrap, logger, meshName } = this.#options;
    const members = this.#membership.members();
    for (const id of this.#ended) if (this.#membership.get(id) === undefined) this.#ended.delete(id);
    if (members.some((member) => this.#isOther(member))) return;
    const silent = bootstrap().filter(
      ({ error, peer }) => error?.code === 'PEER_UNREACHABLE' || (error === undefined && peer === undefined),
    );
    const lost = members.filter(
      ({ id, state }) => (state === 'unreachable' || state === 'removed') && !this.#ended.has(id),
    );
    // The first node of a mesh, and the last one after the others have left, are alone as expected.
    if (silent.length + lost.length === 0) return;
    this.#round += 1;
    // Another address that fails says nothing about the one that may still answer.
    if (this.#round < rounds && lost.length === 0 && silent.some(isUndecided)) {
      this.#wait();
      return;
    }
    const named = silent.slice(0, maxNamed).map(({ address }) => address);
    const more = silent.length > maxNamed ? ` and ${silent.length - maxNamed} more` : '';
    const why = [...new Set(silent.map(({ error }) => error?.data['why'] ?? noAnswer))].join('; ');
    const where = silent.length === 0 ? '' : ` Tried ${named.join(', ')}${more}: ${why}.`;
    this.#warning = `This node is alone in mesh '${meshName}', and keeps looking for others.${where}`;
    logger.warn(this.#warning);
  }

  #isOther({ id, state }: Member): boolean {
    return id !== this.#membership.self && (state === 'alive' || state === 'suspect');
  }
}
