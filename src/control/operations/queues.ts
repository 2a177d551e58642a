/** Operations on a queue as a whole: its pause, its groups and their limits. */

import { unlogged } from '../../base/access/attribution.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { onTasks } from '../access/owned-work.ts';
import { zoneOfName } from '../at-sites.ts';
import { argument, flag, numberFrom, option, text, timeout, wholeFrom } from '../field.ts';
import { given, type Operation, operation } from '../operation.ts';
import { heldBackInWords, limitsInWords } from '../overview/words.ts';
import * as replies from '../replies.ts';
import { paint, plural, table } from '../text.ts';
import { collect, limit } from './listing.ts';

export const queue = argument('<queue>', 'the name of the queue', text);
const timeoutMs = timeout();

function pauseCommand(word: 'pause' | 'resume', summary: string): Operation {
  return operation({
    name: `tasks ${word}`,
    access: 'administration',
    summary,
    input: { queue, timeoutMs },
    async run({ coordination }, { queue: name, ...options }, { signal, operator: by, reason }) {
      const waitOptions = { ...options, signal };
      // `withLog` records the command, also if it changes nothing.
      await coordination.tasks(name)[word]({ ...waitOptions, by, reason, ...{ [unlogged]: true } });
      const zone = zoneOfName(name);
      const found = (await coordination.queues({ ...waitOptions, ...(zone !== undefined && { zone }) })).find(
        (one) => one.queue === name,
      );
      return { queue: name, paused: word === 'pause', ready: found?.tasks.ready ?? 0 };
    },
    text: ({ queue: name, paused, ready }) =>
      `${paint.bold(name)} is ${paused ? 'paused' : 'not paused'}, with ${plural(ready, 'ready task')}\n`,
  });
}

type Groups = ReturnType<ReturnType<Mesh['coordination']['tasks']>['groups']>;
type Group = Groups extends AsyncIterable<infer One> ? One : never;
const loadOf = ({ running, ready, waiting }: Group): number => running + ready + waiting;

export const queues: readonly Operation[] = [
  pauseCommand('pause', 'stop handing out the tasks of a queue; running tasks finish'),
  pauseCommand('resume', 'resume a paused queue'),
  operation({
    name: 'tasks result',
    access: onTasks('read', 'key'),
    reply: replies.result,
    isReading: true,
    summary: 'wait for a task to end, and return its result',
    input: { queue, key: argument('<key>', 'the key of the task', text), timeoutMs: timeout('none') },
    run: async ({ coordination }, { queue: name, key, ...options }, { signal }) => ({
      result: await coordination.tasks(name).result(key, { ...options, signal }),
    }),
  }),
  operation({
    name: 'tasks groups',
    access: 'administration',
    isReading: true,
    summary: 'list the groups of a queue with their limits, busiest first (--limit takes the first by name)',
    input: { queue, limit, timeoutMs },
    async run({ coordination }, { queue: name, limit: most, ...options }, { signal }) {
      const all = coordination.tasks(name).groups({ ...options, signal });
      const found = await collect<Group>(all, { limit: most });
      return found.sort((a, b) => loadOf(b) - loadOf(a));
    },
    text(found, _, { queue: name }) {
      if (found.length === 0) return `${paint.dim(`No group of '${name}' has open tasks or limits of its own.`)}\n`;
      const rows = found.map(({ group, running, ready, waiting, limits, heldBack }) => [
        group ?? paint.dim('(no group)'),
        ...[running, ready, waiting].map(String),
        limitsInWords(limits),
        heldBack === undefined ? '' : heldBackInWords[heldBack],
      ]);
      return table(['GROUP', 'RUNNING', 'READY', 'WAITING', 'LIMITS', 'HELD BACK BY'], rows);
    },
  }),
  operation({
    name: 'tasks limit',
    access: 'administration',
    summary: 'replace the concurrency and rate limits of all groups in a queue, or of one group',
    input: {
      queue,
      group: option('--group <name>', 'only for this group', text),
      concurrency: option('--concurrency <n>', 'how many tasks may run at once', wholeFrom(1)),
      requestsPerSecond: option('--per-second <n>', 'how many attempts may begin in a second', numberFrom(0)),
      burst: option('--burst <n>', 'how many attempts may begin at once after a quiet time', wholeFrom(1)),
      none: option('--none', 'remove the limits', flag),
      timeoutMs,
    },
    check({ concurrency, requestsPerSecond, burst, none = false }) {
      if (((concurrency ?? requestsPerSecond ?? burst) === undefined) === none) return;
      throw new QuorateError('INVALID_ARGUMENT', "Give either limits or --none. 'quorate tasks groups' shows them.");
    },
    async run({ coordination }, { queue: name, group, concurrency, requestsPerSecond, burst, ...options }, { signal }) {
      const limits = given({ concurrency, requestsPerSecond, burst });
      await coordination.tasks(name).setLimits(limits, { group, timeoutMs: options.timeoutMs, signal });
      return { queue: name, group, limits };
    },
    text: ({ queue: name, group, limits }) =>
      `${group === undefined ? 'Each group' : `Group ${group}`} of ${paint.bold(name)}: ${limitsInWords(limits) || 'no limits of its own'}\n`,
  }),
];
