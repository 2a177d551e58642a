/** A process that answers the requests of its parent, and exits if one fails or its parent is gone. */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';

type Handlers = Readonly<Record<string, (...args: never[]) => unknown>>;

export const answerWithinMs = 300_000;

/** The parent's end. */
export class Worker<Requests extends Handlers> {
  readonly process: ChildProcess;

  constructor(process: ChildProcess) {
    this.process = process;
  }

  /** One request at a time. */
  async ask<Name extends keyof Requests & string>(
    name: Name,
    ...args: Parameters<Requests[Name]>
  ): Promise<Awaited<ReturnType<Requests[Name]>>> {
    const over = new AbortController();
    const timer = setTimeout(() => over.abort(`"${name}" got no answer in ${answerWithinMs} ms.`), answerWithinMs);
    const ended = once(this.process, 'exit', over).then(() => assert.fail(`"${name}" failed: see the error above.`));
    this.process.send([name, ...args]);
    try {
      const [{ answer }] = await Promise.race([once(this.process, 'message', over), ended]);
      return answer;
    } finally {
      clearTimeout(timer);
      over.abort();
    }
  }
}

/** The worker's end. */
export function answerParent<Name extends string>(requests: Readonly<Record<Name, Handlers[string]>>): void {
  process.on('disconnect', () => process.exit(1));
  process.on('message', async ([name, ...args]: [Name, ...unknown[]]) => {
    try {
      process.send?.({ answer: await Reflect.apply(requests[name], undefined, args) });
    } catch (error) {
      console.error(error);
      process.exit(1);
    }
  });
}
