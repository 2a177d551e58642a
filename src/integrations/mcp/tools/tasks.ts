/** Tools for work that a team shares: each task has one agent at a time. */
import * as v from 'valibot';
import type { TaskQuestion, TaskQueueStatus } from '../../../admin.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { plainValue, preview } from '../../../control/json.ts';
import { plural } from '../../../control/text.ts';
import type { CodingSession, TaskAction } from '../../sessions/session.ts';
import { longestWaitSeconds, tool, waitSeconds } from '../../sessions/tool.ts';

/** A note is limited to 4 KiB. Longer text belongs in a file. */
const maxText = 4_000;

/** A longer input would fill the model's context. */
const maxInput = 65_536;

const actions = {
  progress: 'progress',
  done: 'finish',
  failed: 'fail',
  give_back: 'giveBack',
  ask_human: 'askHuman',
} as const satisfies Record<string, TaskAction>;
type Status = keyof typeof actions;

export const tasks = {
  take_task: tool({
    description: 'Get the next task that nobody works on yet.',
    input: { waitSeconds: waitSeconds('wait for one') },
    async run(session, { waitSeconds: seconds = 0 }, signal) {
      const task = await session.take(seconds * 1_000, signal);
      if (task === undefined) {
        const none = (await isPaused(session, signal))
          ? `A human has paused '${session.queue}'.`
          : `There is no task in '${session.queue}' now.`;
        return `${none} Call again with waitSeconds, or stop here.${others(session)}`;
      }
      const { key, input, group, note, failures } = task;
      const failed = failures === 0 ? '' : `\nIt has failed before: ${plural(failures, 'time')}.`;
      const before = note === undefined ? '' : `\nThe agent before you said: ${plainValue(note)}`;
      const whole = plainValue(input);
      const rest =
        whole.length <= maxInput
          ? ''
          : `\nThis is only the start of its ${plural(whole.length, 'character')}. For all, run: quorate tasks get ${session.queue} ${key} --json > FILE`;
      return `Do task ${key}${group === undefined ? '' : ` (for ${group})`}, then call update_task: ${preview(whole, maxInput)}${rest}${failed}${before}${others(session, key)}`;
    },
  }),
  update_task: tool({
    description: 'Report on your task. Always end it: done, failed or give_back.',
    input: {
      task: v.string(),
      status: v.picklist(Object.keys(actions) as Status[]),
      text: v.optional(v.pipe(v.string(), v.maxLength(maxText), v.description('the note, result, reason or question'))),
      waitSeconds: waitSeconds('for the answer to ask_human'),
    },
    async run(session, { task, status, text, waitSeconds: seconds = longestWaitSeconds }, signal) {
      if (status === 'ask_human') return ask(session, task, text ?? '', seconds, signal);
      await session.update(task, actions[status], text, signal);
      return next(session, task, status);
    },
  }),
};

/** Reminds the model of its other tasks. It may have forgotten them, or its host may have dropped the reply. */
function others({ tasks: all }: CodingSession, key?: string): string {
  const rest = all.filter((task) => task.key !== key);
  const named = rest.map((task) => `${task.key} (${plainValue(task.input).slice(0, 80)})`);
  return rest.length === 0 ? '' : `\nYou also have ${named.join(', ')}: give back what you do not work on.`;
}

async function isPaused(session: CodingSession, signal: AbortSignal): Promise<boolean> {
  const all = await session.list<TaskQueueStatus>('tasks list', {}, signal);
  return all.some(({ queue, paused }) => queue === session.queue && paused);
}

async function ask(
  session: CodingSession,
  task: string,
  question: string,
  seconds: number,
  signal: AbortSignal,
): Promise<string> {
  // A shorter timeout could expire before the question is even recorded.
  const late = AbortSignal.timeout(Math.max(1, seconds) * 1_000);
  try {
    const answer = await session.update(task, 'askHuman', question, AbortSignal.any([signal, late]));
    return `The answer: ${plainValue(answer)}`;
  } catch (error) {
    if (signal.aborted || !late.aborted || isQuorateError(error)) throw error;
    const open = await session.list<TaskQuestion>('tasks questions', {}, signal);
    const id = open.find(({ queue, key }) => queue === session.queue && key === task)?.id;
    const named = id === undefined ? '' : ` Humans see it as question ${id}.`;
    return `No human has answered yet. Do what does not depend on it, then ask the same again.${named}`;
  }
}

function next({ paths }: CodingSession, task: string, status: Exclude<Status, 'ask_human'>): string {
  if (status === 'progress') return `Noted. Go on with task ${task}.`;
  const over = { done: 'is done', failed: 'has failed, and may be tried again', give_back: 'is free for others' }[
    status
  ];
  const release = paths.length === 0 ? '' : `release ${paths.join(', ')}, then `;
  return `Task ${task} ${over}. To go on, ${release}call take_task.`;
}
