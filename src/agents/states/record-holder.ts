/** One incarnation of this node as a holder of records. It begins with a take, and its session keeps it alive. */
import * as v from 'valibot';
import type { AgentId } from '../../base/value.ts';
import type { Answer } from '../../protocols/store/declare.ts';
import type { KeptLease, Sent, Store } from '../../protocols/store/store.ts';
import { isExpected, type LossReason, leaseFromNow, parseReply } from '../../protocols/store/store.ts';
import { holderTopic, type IncarnationId, recordLeaseMs } from '../../work/holds.ts';
import { attendedSchema, withdrawnSchema } from './commands.ts';

export type RecordTools = Pick<Store, 'self' | 'epoch' | 'client' | 'sessions' | 'clock' | 'onError'>;

/** A record that is held, or that is being taken or released. */
export interface HeldMember {
  readonly token: number | undefined;
  lose(reason: LossReason): void;
}

/** How long closing the incarnation may delay shutdown. After that, the lease frees the records. Milliseconds. */
const closeMs = 1_000;

export class RecordHolder {
  readonly turn: IncarnationId;
  readonly members = new Map<AgentId, HeldMember>();
  readonly #store: RecordTools;
  readonly #lease: KeptLease;
  readonly #unsubscribe: () => void;
  #number: number | undefined;
  #isOver = false;

  /** The first command that names `turn` opens the incarnation at the validators. It must be sent after this call. */
  constructor(store: RecordTools, turn: IncarnationId) {
    this.#store = store;
    this.turn = turn;
    this.#lease = store.sessions.keep({
      leaseMs: recordLeaseMs,
      lease: leaseFromNow(store.clock, recordLeaseMs),
      what: 'the records of the agents of this node',
      renewal: () => this.#renewal(),
      onAnswer: (answer) => this.#onRenewed(answer),
      onLost: (reason) => this.end(reason),
    });
    this.#unsubscribe = store.client.subscribe(holderTopic(store.self), {
      onEvent: (payload) => {
        if (v.is(withdrawnSchema, payload)) this.#withdraw(payload);
      },
      onGap: () => undefined, // Each renewal tells what was deleted.
    });
  }

  /** Each read checks this process's clocks. */
  get isOver(): boolean {
    this.#lease.check();
    return this.#isOver;
  }

  /** Notes the number that the validators have for this turn. Another one than before means that the incarnation had ended. */
  confirm(number: number): void {
    this.#number ??= number;
    if (number !== this.#number) this.end('expired');
  }

  end(reason: LossReason): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#lease.end();
    this.#unsubscribe();
    for (const member of [...this.members.values()]) member.lose(reason);
  }

  /** Releases all records, if the validators are reachable. */
  async close(reason: LossReason): Promise<void> {
    if (this.isOver) return;
    this.end(reason);
    try {
      await this.#store.client.submit({ kind: 'states.close', turn: this.turn }, { timeoutMs: closeMs });
    } catch (error) {
      if (!isExpected(error)) this.#store.onError(error, 'releasing the records of agents');
    }
  }

  #renewal(): Sent | undefined {
    if (this.members.size > 0) return { kind: 'states.attend', turn: this.turn };
    // Without a number, nothing was taken. An incarnation that a late take opens ends with its lease.
    if (this.#number === undefined) this.end('released');
    else void this.close('released');
    return undefined;
  }

  #onRenewed(answer: Answer): LossReason | undefined {
    if (!answer.ok) return 'unknown';
    const { session, withdrawn } = parseReply(attendedSchema, answer.value);
    this.confirm(session);
    for (const record of withdrawn) this.#withdraw(record);
    return undefined;
  }

  #withdraw([id, token]: readonly [AgentId, number]): void {
    const member = this.members.get(id);
    if (member?.token === token) member.lose('withdrawn');
  }
}
