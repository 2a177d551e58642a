/** Sends the releases of one holder of records. Agents that fall asleep together share a command. */

import { whenSettled } from '../../../base/catching.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { RetryOptions, Store } from '../../../protocols/store/store.ts';
import type { IncarnationId } from '../../../work/holds.ts';
import { maxReleased } from './commands.ts';

export interface Release {
  readonly id: AgentId;
  readonly attempt: number;
  readonly isUnfinished: boolean;
  readonly isDoubtful: boolean;
  readonly next?: NodeId | undefined;
}

interface Group {
  readonly others: (readonly [id: AgentId, attempt: number])[];
  readonly answer: Promise<Answer>;
}

export class Releases {
  readonly #client: Store['client'];
  readonly #turn: IncarnationId;
  readonly #options: RetryOptions;
  /** The releases that wait for their command. */
  #open: Group | undefined;
  /** Resolves when the shared command that was sent last has been answered. */
  #last: Promise<void> = Promise.resolve();

  constructor(client: Store['client'], turn: IncarnationId, options: RetryOptions) {
    this.#client = client;
    this.#turn = turn;
    this.#options = options;
  }

  /** No timer delays a release: it waits only while a shared command is on its way. Other work waits for a hand-over. */
  send({ next, ...release }: Release): Promise<Answer> {
    if (next !== undefined) return this.#send({ ...release, next });
    if (release.isUnfinished || release.isDoubtful) return this.#send(release);
    const open = this.#open;
    if (open !== undefined && open.others.length + 1 < maxReleased) {
      open.others.push([release.id, release.attempt]);
      return open.answer;
    }
    const others: Group['others'] = [];
    const answer = this.#last.then(() => {
      if (this.#open?.others === others) this.#open = undefined;
      const sending = this.#send({ ...release, ...(others.length > 0 && { others }) });
      this.#last = whenSettled(sending);
      return sending;
    });
    this.#open = { others, answer };
    return answer;
  }

  #send(fields: Release & Partial<Pick<Group, 'others'>>): Promise<Answer> {
    return this.#client.repeat({ kind: 'states.release', turn: this.#turn, ...fields }, this.#options);
  }
}
