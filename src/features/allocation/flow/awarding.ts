/**
 * Plans the open units, offers them to their winners, and plans again what comes back. Each winner has its own queue,
 * so a slow one holds up no other.
 *
 * Runs that 0.4.0 began planned again only when all winners had answered. So that they replay, an allocation makes the
 * same calls until it has first gathered declines.
 */

import type { FlowRun } from '../../../work/workflows/flow/flow-run.ts';
import type { OpenCall } from '../../../work/workflows/flow/open-call.ts';
import { batchSize, type Ledger, type Reply, type Win } from '../planning/ledger.ts';
import type { Plan } from '../planning/plan.ts';

/**
 * A declined unit waits this long for other replies, because one plan for several units is better than one for each.
 * A shorter sleep would not be noted in the journal when it begins, which `mayInsert` needs.
 */
const gatherMs = 1_000;

interface Calls {
  /** The name of the call that gathers declines. No other allocation of the run has it. */
  readonly gathering: string;
  plan(): Promise<Plan>;
  propose(win: Win): Promise<Reply>;
}

export class Awarding {
  readonly #run: FlowRun;
  readonly #ledger: Ledger;
  readonly #calls: Calls;
  /** The awards that are not sent yet, for each winner that has yet to answer some. */
  readonly #queues = new Map<number, Win[]>();
  readonly #end = Promise.withResolvers<string | undefined>();
  #phase: 'waiting' | 'gathering' | 'planning' | 'failed' = 'waiting';
  /** Whether units have become open since the last plan began. */
  #needsPlan = true;
  #endGathering: (() => void) | undefined;
  #unproven: string | undefined;

  constructor(run: FlowRun, ledger: Ledger, calls: Calls) {
    this.#run = run;
    this.#ledger = ledger;
    this.#calls = calls;
  }

  /** Resolves when no more can be awarded, with the reason why a plan was not proven optimal, if one was not. */
  complete(): Promise<string | undefined> {
    this.#advance();
    return this.#end.promise;
  }

  #advance(): void {
    const isIdle = this.#queues.size === 0;
    if (this.#phase === 'gathering' && isIdle) this.#endGathering?.();
    if (this.#phase !== 'waiting') return;
    if (!this.#needsPlan) {
      if (isIdle) this.#end.resolve(this.#unproven);
    } else if (isIdle) this.#start(this.#plan());
    else if (this.#ledger.isRolling || this.#run.mayInsert(this.#calls.gathering)) this.#start(this.#gather());
  }

  #start(work: Promise<void>): void {
    work
      .then(() => this.#advance())
      .catch((error) => {
        this.#phase = 'failed';
        this.#end.reject(error);
      });
  }

  async #gather(): Promise<void> {
    this.#phase = 'gathering';
    await this.#run.record(this.#calls.gathering, (call: OpenCall) => {
      this.#endGathering = () => call.write([{ kind: 'done', call: call.number, name: call.name }]);
      call.sleep(gatherMs, this.#endGathering);
    });
    this.#endGathering = undefined;
    this.#ledger.isRolling = true;
    if (this.#phase === 'gathering') await this.#plan();
  }

  async #plan(): Promise<void> {
    this.#phase = 'planning';
    this.#needsPlan = false;
    const { wins, unproven } = await this.#calls.plan();
    if (this.#phase !== 'planning') return;
    this.#phase = 'waiting';
    this.#unproven ??= unproven;
    for (const [bidder, own] of Map.groupBy(this.#ledger.reserve(wins), (win) => win.bidder)) {
      const queue = this.#queues.get(bidder);
      if (queue === undefined) this.#start(this.#serve(bidder, own));
      else queue.push(...own);
    }
  }

  async #serve(bidder: number, queue: Win[]): Promise<void> {
    const ledger = this.#ledger;
    this.#queues.set(bidder, queue);
    while (queue.length > 0) {
      const next = queue.splice(0, batchSize);
      const { batch = [], dropped = [] } = Object.groupBy(next, (win) => (ledger.mayAward(win) ? 'batch' : 'dropped'));
      for (const win of dropped) ledger.release(win);
      this.#needsPlan ||= dropped.length > 0;
      if (batch.length > 0) ledger.endBatch(batch, await this.#offer(batch));
    }
    this.#queues.delete(bidder);
  }

  #offer(batch: readonly Win[]): Promise<Reply[]> {
    let left = batch.length;
    const replies = batch.map(async (win) => {
      const reply = await this.#calls.propose(win);
      if (this.#ledger.record(win, reply) === 'open') this.#needsPlan = true;
      left -= 1;
      // After the last reply, the winner either gets its next batch or is done, and both advance.
      if (left > 0) this.#advance();
      return reply;
    });
    this.#advance();
    return Promise.all(replies);
  }
}
