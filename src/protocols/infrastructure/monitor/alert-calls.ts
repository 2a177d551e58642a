/** Delivers alerts to agents in order, and retries each until the agent replies or the attempts run out. */
import type { AgentId, Value } from '../../../base/value.ts';
import {
  AgentNotifier,
  mayGetThrough,
  type Notice,
  type NotifierTools,
  type Outbox,
} from '../../sharing/agent-notifier.ts';

export interface AlertCallsOptions extends NotifierTools {
  readonly agents: readonly AgentId[];
  readonly method: string;
  readonly onError: (error: unknown, where: string) => void;
}

interface Waiting extends Notice {
  readonly onEnd: () => void;
}

/** The maximum attempts per alert and agent. With backoff, they take up to about a minute. */
const maxAttempts = 7;
const pauses = { firstPauseMs: 500, longestPauseMs: 15_000 };
/** The maximum number of alerts queued behind the one in flight. The oldest is dropped first. */
const longestQueue = 64;

export class AlertCalls {
  readonly #agents: readonly AlertedAgent[];

  constructor(options: AlertCallsOptions) {
    this.#agents = options.agents.map((agent) => new AlertedAgent(options, agent));
  }

  /**
   * Sends an alert to all agents. `idempotencyKey` must be the same on every node that sends this alert.
   * `onDone` is called when every delivery has succeeded or been abandoned.
   */
  send(message: Value, idempotencyKey: string, onDone: () => void): void {
    let left = this.#agents.length;
    const onEnd = (): void => {
      left -= 1;
      if (left === 0) onDone();
    };
    for (const agent of this.#agents) agent.send({ message, idempotencyKey, onEnd });
  }

  stop(): void {
    for (const agent of this.#agents) agent.stop();
  }
}

class AlertedAgent implements Outbox {
  readonly #options: AlertCallsOptions;
  readonly #agent: AgentId;
  readonly #notifier: AgentNotifier;
  readonly #waiting: Waiting[] = [];
  #attempts = 0;

  constructor(options: AlertCallsOptions, agent: AgentId) {
    this.#options = options;
    this.#agent = agent;
    const { method } = options;
    this.#notifier = new AgentNotifier(options, { agent, method, acceptsFallback: true, ...pauses }, this);
  }

  send(alert: Waiting): void {
    this.#waiting.push(alert);
    // Keep the first alert, which is in flight.
    if (this.#waiting.length > longestQueue + 1) this.#waiting.splice(1, 1);
    this.#notifier.wake();
  }

  stop(): void {
    this.#notifier.stop();
  }

  next(): Notice | undefined {
    return this.#waiting[0];
  }

  acknowledged(): void {
    this.#attempts = 0;
    this.#waiting.shift()?.onEnd();
  }

  failed(error: unknown): boolean {
    this.#attempts += 1;
    if (this.#attempts < maxAttempts && mayGetThrough(error)) return true;
    this.#options.onError(error, `sending an alert to agent '${this.#agent}'`);
    this.acknowledged();
    return false;
  }
}
