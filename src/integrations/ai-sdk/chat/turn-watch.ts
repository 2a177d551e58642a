/** While a turn answers, looks out for what its journal does not bring: messages that interrupt it, and its sub-agents. */
import { outsideOfRuns } from '../../../base/run-scope.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { jsonOf } from './chunks.ts';
import type { SubAgentStatus } from './sub-agent-status.ts';

export interface TurnWatchParts {
  readonly clock: Clock;
  /** Aborts when this node stops executing the turn. */
  readonly over: AbortSignal;
  /** Undefined unless messages interrupt the turn. */
  readonly giveWay: (() => Promise<void>) | undefined;
  readonly subAgents: () => Promise<SubAgentStatus[]>;
  readonly show: (subAgents: SubAgentStatus[]) => void;
  readonly report: (error: unknown) => void;
}

/**
 * How often a running turn looks at its sub-agents, and for a message that interrupts it. A page's message needs no look.
 * @limit Clients and HTTP
 */
const lookEveryMs = 1_000;

export class TurnWatch {
  readonly #parts: TurnWatchParts;
  readonly #alarm: Alarm;
  #shown = '[]';
  #looking: Promise<void> = Promise.resolve();
  #isOver = false;

  constructor(parts: TurnWatchParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => void this.look());
    this.#alarm.set(parts.clock.now() + lookEveryMs);
    if (parts.over.aborted) this.#close();
    else parts.over.addEventListener('abort', () => this.#close(), { once: true });
  }

  /** Looks take turns, so that none shows an older state after a newer one. */
  look(): Promise<void> {
    const { clock, report } = this.#parts;
    this.#looking = this.#looking.then(async () => {
      if (this.#isOver) return;
      await outsideOfRuns(() => this.#lookOnce()).catch(report);
      if (!this.#isOver) this.#alarm.set(clock.now() + lookEveryMs);
    });
    return this.#looking;
  }

  async #lookOnce(): Promise<void> {
    const { giveWay, subAgents, show } = this.#parts;
    const [found] = await Promise.all([subAgents(), giveWay?.()]);
    const json = jsonOf(found);
    if (json === this.#shown || this.#isOver) return;
    this.#shown = json;
    show(JSON.parse(json));
  }

  /** The last look tells pages which sub-agents go on without the turn. */
  async end(): Promise<void> {
    await this.look();
    this.#close();
  }

  #close(): void {
    this.#isOver = true;
    this.#alarm.cancel();
  }
}
