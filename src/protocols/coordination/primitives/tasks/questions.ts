/**
 * The questions of a task, and who may answer which.
 *
 * Answers are stored in order, and a worker reads on from its position, so it uses each at most once. The next worker
 * begins at the position of the last note: from there it repeats the work, and so the questions.
 */
import { hash } from 'node:crypto';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done } from '../../../store/declare.ts';
import { type CommandOf, maxQuestions, maxWordedQuestions } from './commands.ts';
import { refused, tooMany } from './refusals.ts';
import type { TaskStore } from './store.ts';
import { answers, answersOf, questionIdOf, questionOf, type Task } from './task.ts';
import { requeue } from './transitions.ts';

/** For how many questions a task remembers their wording. */
const maxRemembered = 32;

export const withQuestion = (asked: readonly number[], question: string): number[] =>
  [...asked, hash('sha256', question, 'buffer').readUInt32BE()].slice(-maxRemembered);

export function ask(store: TaskStore, task: Task, { question, position }: CommandOf<'ask'>, node: NodeId): Answer {
  if (position === undefined) return askByWording(store, task, question, node);
  const { number } = task;
  // A worker may skip questions. Once it asks a new one, it has left the way of its predecessor, and is past all answers.
  for (const [[, at], [asked, given]] of store.rows.range(answers, [number], { from: [number, position] }))
    if (asked === question) return done({ position: at + 1, answer: given });
  if (questionOf(store.rows, task) !== question) {
    task.position ??= 0;
    if (task.answers - task.position >= maxQuestions) return tooMany('answers-per-task', maxQuestions);
    open(store, task, question, node);
  }
  return done({ position: task.answers });
}

/** Serves workers of format 5. They cannot tell a repeated question from a repeated command. */
function askByWording(store: TaskStore, task: Task, question: string, node: NodeId): Answer {
  const answered = answersOf(store.rows, task).find(([asked]) => asked === question);
  if (answered !== undefined) return done(answered[1]);
  if (questionOf(store.rows, task) === question) return done();
  if (task.answers - (task.position ?? 0) >= maxWordedQuestions)
    return tooMany('questions-per-task', maxWordedQuestions);
  open(store, task, question, node);
  return done();
}

function open(store: TaskStore, task: Task, question: string, node: NodeId): void {
  store.remark(task, 'question', question, node);
  store.change(task, { state: 'asking', asked: withQuestion(task.asked, question) });
  store.update(task, { questionId: task.version });
}

export function answer(store: TaskStore, task: Task, command: CommandOf<'answer'>, node: NodeId): Answer {
  const question = questionOf(store.rows, task);
  if (question === undefined) return done(false);
  if (!isMeant(task, command)) {
    if (command.question === undefined && command.seen === undefined) return done(false);
    return refused('CONFLICT', { key: task.key, questionId: questionIdOf(task) as string, question });
  }
  store.dropRemark(task, 'question');
  store.addAnswer(task, [question, command.answer, node]);
  if (task.holder === undefined) requeue(store, task);
  else store.change(task, { state: 'running' });
  return done(true);
}

/** Returns whether the sender of an answer can have meant no other question than the open one. */
function isMeant(task: Task, { question, seen }: CommandOf<'answer'>): boolean {
  const { asked } = task;
  if (question !== undefined) return question === questionIdOf(task);
  const isNew = asked.indexOf(asked.at(-1) as number) === asked.length - 1;
  // A client of format 5 cannot say what it saw. It keeps all that its own workers can ask.
  if (seen === undefined) return isNew || task.position === undefined;
  return seen === '' ? asked.length === 1 : isNew && seen === questionIdOf(task);
}

/** Stores a note, which settles the answers before `position`. Must be followed by a change. */
export function takeNote(store: TaskStore, task: Task, note: Uint8Array, node: NodeId, position?: number): void {
  const first = task.position ?? 0;
  // A later note has overtaken it. Going back to this one would use the stored answers for earlier work.
  if (position !== undefined && position < first) return;
  if (position !== undefined && position > first) store.dropAnswers(task, Math.min(position, task.answers));
  store.remark(task, 'note', note, node);
}

/** A new attempt may do other things under the same wording, so it asks again. Must be followed by a change. */
export function forgetQuestions(store: TaskStore, task: Task): void {
  store.dropRemark(task, 'question');
  if (task.position !== undefined) store.dropAnswers(task);
}
