/**
 * Fires the schedules that are due. Only the nodes of validators do that: they are there whenever a quorum is, and all
 * other nodes pay nothing. The first one that is present acts at once, and each reminder that goes unheeded calls in one
 * more. Two that act together do no harm, since a command names the version that it was computed for.
 */

import * as v from 'valibot';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { Turns } from '../../base/runtime/yielding.ts';
import type { Value } from '../../base/value.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { isExpected, parseReply } from '../../protocols/store/store.ts';
import { isAlarm } from './alarm-names.ts';
import { problemOf } from './blocked.ts';
import { planOf } from './calendar.ts';
import { AgentCaller, type CallerParts } from './calls.ts';
import {
  accepted,
  alarmsQueue,
  alarmsTopic,
  blockedTopic,
  blocker,
  callsQueue,
  callsTopic,
  type Due,
  dueSchedules,
  dueTopic,
  maxProblemLength,
} from './commands.ts';
import type { Deploy } from './hasten.ts';
import type { FailingCalls } from './schedules.ts';

export interface DriverParts extends CallerParts {
  readonly status: () => Pick<OrderingStatus, 'validators' | 'present'>;
}

export class ScheduleDriver {
  readonly #parts: DriverParts;
  /** Set while this node is a validator. */
  #callers:
    | { readonly caller: AgentCaller; readonly alarmCaller: AgentCaller; readonly unsubscribe: readonly (() => void)[] }
    | undefined;
  #isFiring = false;
  #isDue = false;
  #isStopped = false;

  constructor(parts: DriverParts) {
    this.#parts = parts;
  }

  get failingAlarms(): FailingCalls | undefined {
    return this.#callers?.alarmCaller.failing;
  }

  /** Begins or ends this node's part in firing. Call it at the start, and when the validators change. */
  update(): void {
    const { store, status } = this.#parts;
    if (this.#isStopped || !status().validators.includes(store.self)) {
      this.#end();
      return;
    }
    if (this.#callers !== undefined) return;
    const caller = new AgentCaller(this.#parts, callsQueue);
    const alarmCaller = new AgentCaller(this.#parts, alarmsQueue);
    const unsubscribe = [
      // A reminder makes up for a gap.
      store.client.subscribe(dueTopic, { onEvent: (round) => this.#onDue(Number(round)), onGap: () => undefined }),
      store.client.subscribe(blockedTopic, { onEvent: (event) => this.#onBlocked(event), onGap: () => undefined }),
      // A subscription to validators begins with a gap, so this also finds the calls that were open before.
      store.client.subscribe(callsTopic, { onEvent: () => caller.wake(), onGap: () => void caller.check() }),
      store.client.subscribe(alarmsTopic, {
        onEvent: (event) => {
          if (typeof event === 'string') alarmCaller.withdraw(event);
          else if (event === false) alarmCaller.checkSoon();
          else alarmCaller.wake();
        },
        onGap: () => void alarmCaller.check(),
      }),
    ];
    this.#callers = { caller, alarmCaller, unsubscribe };
  }

  onDeploy(deploy: Deploy): void {
    this.#callers?.caller.onDeploy(deploy);
    this.#callers?.alarmCaller.onDeploy(deploy);
  }

  stop(): void {
    this.#isStopped = true;
    this.#end();
  }

  #end(): void {
    this.#callers?.caller.stop();
    this.#callers?.alarmCaller.stop();
    for (const unsubscribe of this.#callers?.unsubscribe ?? []) unsubscribe();
    this.#callers = undefined;
  }

  #onBlocked(event: Value): void {
    const [name, work] = parseReply(v.tuple([v.string(), blocker]), event);
    const { code, message } = problemOf(work);
    this.#parts.logger.warn(`The schedule '${name}' is stalled. ${message}`, { schedule: name, code });
  }

  #onDue(round: number): void {
    const { validators, present } = this.#parts.status();
    const before = validators.slice(0, validators.indexOf(this.#parts.store.self));
    if (before.filter((node) => present.includes(node)).length > round) return;
    this.#isDue = true;
    if (!this.#isFiring) void this.#fireAll();
  }

  /** After a failure it waits for the next reminder. */
  async #fireAll(): Promise<void> {
    const { client, clock, onError } = this.#parts.store;
    const turns = new Turns(clock);
    this.#isFiring = true;
    try {
      while (this.#isDue && this.#callers !== undefined) {
        this.#isDue = false;
        const due = parseReply(dueSchedules, accepted(await client.query({ kind: 'schedules.due' })));
        await Promise.all(due.map((one) => this.#fire(one)));
        if (due.length > 0) this.#isDue = true;
        await turns.wait();
      }
    } catch (error) {
      if (!isExpected(error)) onError(error, 'firing schedules');
    }
    this.#isFiring = false;
  }

  async #fire({ name, version, span, isCall, isStalled }: Due): Promise<void> {
    const { store, logger } = this.#parts;
    try {
      const plan = span && (await planOf(span));
      const hasFired = accepted(await store.client.submit({ kind: 'schedules.fire', name, version, plan }));
      if (hasFired && isStalled) logger.info(`The schedule '${name}' goes on.`, { schedule: name });
      // In case the event about the call was lost.
      if (isCall && plan?.ticks.length !== 0) this.#callers?.[isAlarm(name) ? 'alarmCaller' : 'caller'].wake();
    } catch (error) {
      if (isExpected(error)) throw error;
      const code = error instanceof QuorateError ? error.code : 'INVALID_ARGUMENT';
      const message = messageOf(error).slice(0, maxProblemLength).toWellFormed();
      const isNoted = accepted(await store.client.submit({ kind: 'schedules.stall', name, version, code, message }));
      if (isNoted && !isStalled) {
        logger.warn(`The schedule '${name}' cannot start its work, and keeps trying. ${message}`, {
          schedule: name,
          code,
        });
      }
    }
  }
}
