/** The reducers of schedules, runs and tasks in one machine. The test is the clock, and the node that fires. */

import { decodePayload, decodeValue, encodePayload, encodeValue } from '../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { createJournal } from '../../../src/features/journal.ts';
import { changesOf } from '../../../src/protocols/coordination/primitives/tasks/commands.ts';
import { TasksReducer } from '../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { planOf } from '../../../src/work/schedules/calendar.ts';
import type { Definition, Due, Shown } from '../../../src/work/schedules/commands.ts';
import { SchedulesReducer } from '../../../src/work/schedules/reducer.ts';
import { tickOf } from '../../../src/work/schedules/tick-id.ts';

export const reducers = () => [new SchedulesReducer(), createJournal(), new TasksReducer()];
/** A whole second. */
export const began = 1_700_000_000_000;
const node = 'node' as NodeId;
const partsOf = (answer: Uint8Array): unknown[] => (decodeValue(answer) as { value: unknown }).value as unknown[];

export class Rig {
  readonly machine = new CoordinationMachine(reducers());
  time = began;
  /** The keys of the tasks in 'jobs', each with the time at which it appeared. */
  readonly tasks = new Map<string, number>();
  #seq = 0;

  /** The ticks that have started, in seconds since `began`. */
  get started(): number[] {
    return [...this.tasks.keys()].map((key) => ((tickOf(key)?.at as number) - began) / 1_000);
  }

  /** Returns the value of the answer, or the code of the refusal. */
  send(command: object): unknown {
    const context = { seq: ++this.#seq, time: this.time, client: node, validators: [node] };
    const answer = this.machine.apply(encodePayload(command, 65_536), context);
    for (const { topic, payload } of this.machine.takeEvents()) {
      if (topic !== changesOf('jobs')) continue;
      const { key } = (decodePayload(payload) as { value: unknown }).value as { key: string };
      if (!this.tasks.has(key)) this.tasks.set(key, this.time);
    }
    return partsOf(answer)[0];
  }

  ask<T>(query: object): T {
    return partsOf(this.machine.query(encodePayload(query, 65_536)))[0] as T;
  }

  set(definition: Partial<Definition>, name = 'a', input: unknown = 1): unknown {
    const target = { kind: 'queue', name: 'jobs', priority: 0, attempts: 1, backoffMs: 0 };
    const usual = { timing: { everyMs: 1_000 }, target, missed: 'latest', graceMs: 1_000, overlap: 'allow' };
    return this.send({
      kind: 'schedules.set',
      name,
      definition: { ...usual, ...definition },
      input: encodeValue(input),
    });
  }

  get(name = 'a'): Shown {
    return this.ask({ kind: 'schedules.get', name });
  }

  pass(ms: number): void {
    this.time += ms;
    this.send({ kind: 'tick' });
  }

  /** The commands that a node would send now. */
  firings(): Promise<object[]> {
    const commandFor = async ({ name, version, span }: Due) => ({
      kind: 'schedules.fire',
      name,
      version,
      plan: span && (await planOf(span)),
    });
    return Promise.all(this.ask<Due[]>({ kind: 'schedules.due' }).map(commandFor));
  }

  /** Lets time pass in which nothing runs, and then fires until nothing is due. */
  async fireAfter(ms: number): Promise<void> {
    this.pass(ms);
    for (let all = await this.firings(); all.length > 0; all = await this.firings()) {
      for (const command of all) {
        const answer = this.send(command);
        if (answer !== true) throw new Error(`A fresh command was answered with ${answer}.`);
      }
    }
  }

  endTasks(): void {
    for (const key of this.tasks.keys()) this.send({ kind: 'tasks.cancel', queue: 'jobs', key });
  }
}
