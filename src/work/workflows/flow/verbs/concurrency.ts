/** The verbs that run other calls concurrently. They store nothing themselves, so a client has its own. */

import * as v from 'valibot';
import { isThenable } from '../../../../base/catching.ts';
import { checkCall, checked, functionOf, wholeFrom } from '../../../../base/checks/arguments.ts';
import { callVerb, waitBehind } from '../flow.ts';
import type { CoreRun } from '../flow-run.ts';
import { defineVerb } from '../verb.ts';
import type { Waits } from '../waits.ts';

const isFunction = (given: unknown): given is () => unknown => typeof given === 'function';
const list = v.custom<readonly unknown[]>(Array.isArray, 'must be an array');
const mapArguments = v.object({
  items: list,
  each: functionOf(),
  concurrency: v.optional(wholeFrom(1, 10_000), 10),
});
const allArguments = v.object({
  tasks: v.pipe(list, v.everyItem(isFunction, 'must be functions that begin the work')),
});
const raceArguments = v.object({
  contenders: v.pipe(
    list,
    v.minLength(1, 'must not be empty'),
    v.everyItem((one) => isFunction(one) || isThenable(one), 'must be promises, or functions that return one'),
  ),
});

export const mapVerb = defineVerb({
  name: 'map',
  returns: 'promise',
  check: (items, each, options) => ({ ...checkCall('flow.map', mapArguments, options, { items, each }), each }),
  async perform({ waits }: CoreRun, { items, each, concurrency }) {
    const results: unknown[] = [];
    const left = [...items].entries(); // The code may change its list meanwhile.
    let hasFailed = false;
    const work = async (): Promise<void> => {
      waits.maps += 1;
      try {
        for (const [index, item] of left) {
          if (hasFailed) return;
          results[index] = await each(item, index);
        }
      } catch (error) {
        hasFailed = true;
        throw error;
      } finally {
        waits.maps -= 1;
      }
    };
    await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, work));
    return results;
  },
  served: [],
});

export const allVerb = defineVerb({
  name: 'all',
  returns: 'promise',
  check: (tasks, options) => ({ ...checked(allArguments, { tasks }), options }),
  perform: async (run: CoreRun, { tasks, options }) =>
    (await callVerb(run, mapVerb, tasks, (task: () => unknown) => task(), options)) as unknown[],
  served: [],
});

export const raceVerb = defineVerb({
  name: 'race',
  returns: 'promise',
  check: (contenders) => checked(raceArguments, { contenders }),
  async perform(run: CoreRun, { contenders }) {
    run.assertOutsideOfSteps('race');
    return await race(run.waits, contenders);
  },
  served: [],
});

async function race(waits: Waits, contenders: readonly unknown[]): Promise<unknown> {
  const started = contenders.map((one) =>
    isFunction(one) ? waits.collect(async () => one()) : { result: one, begun: [] },
  );
  const ended = started.map(({ result }, at) => Promise.allSettled([result]).then(([outcome]) => ({ outcome, at })));
  const { outcome, at } = await Promise.race(ended);
  const won = waitBehind(started[at]?.result);
  for (const { result, begun } of started.toSpliced(at, 1)) {
    const direct = waitBehind(result);
    if (direct !== undefined && direct !== won) waits.withdraw(direct);
    // A function that has received its signal has used it.
    for (const wait of begun) if (wait.isOpen) waits.withdraw(wait);
  }
  if (outcome.status === 'rejected') throw outcome.reason;
  return outcome.value;
}
