/**
 * A *window* is the part of a conversation that the model reads. Pure.
 *
 * A provider does not say which part of a prompt it refuses. So each refusal makes the window smaller. If one is accepted,
 * later calls and turns begin from that. If none is, the turn itself is the cause, and only that stays out of later prompts.
 */

/** The position of an answer in the history, and one of its steps, counted from 0. */
export type Position = readonly [at: number, step: number];

/** Its numbers are positions in the history. */
export interface Window {
  readonly from?: number;
  /** Before it, the questions that got no answer are left out. */
  readonly unansweredFrom?: number;
  readonly filesFrom?: number;
  /** Before it, the calls of tools have no outputs. */
  readonly outputsFrom?: Position;
  /** Before it, only the messages of users are left. */
  readonly stepsFrom?: Position;
  /** The answer that has stored the summary of what is left out. */
  readonly summaryAt?: number;
  readonly summary?: string;
}

/** A user's message, or one step of an answer. Sizes are guessed tokens. */
export interface Piece {
  readonly at: number;
  /** Undefined for a user's message. */
  readonly step: number | undefined;
  readonly isUnanswered: boolean;
  readonly hasFiles: boolean;
  /** Without the outputs of its tools. */
  readonly size: number;
  readonly outputSize: number;
}

/** Where the turn is in the history. */
export interface Bounds {
  /** The question with which the work began. It differs from `questionAt` if later messages have steered it. */
  readonly taskAt: number;
  readonly questionAt: number;
  readonly answerAt: number;
}

export const isBefore = (at: number, step: number, [fromAt, fromStep]: Position = [0, 0]): boolean =>
  at < fromAt || (at === fromAt && step < fromStep);

export const hasMessage = ({ from = 0, unansweredFrom = 0 }: Window, at: number, isUnanswered: boolean): boolean =>
  at >= from && !(isUnanswered && at < unansweredFrom);

/** Returns the window after a refusal, if anything can go. The likeliest causes go first, and what costs least to lose. */
export function shortened(window: Window, all: readonly Piece[], bounds: Bounds): Window | undefined {
  const { taskAt, questionAt, answerAt } = bounds;
  const pieces = piecesIn(window, all);
  const earlier = pieces.filter(({ at }) => at < taskAt);
  if (earlier.some(({ isUnanswered }) => isUnanswered)) return { ...window, unansweredFrom: taskAt };
  if (earlier.some(({ at, hasFiles }) => hasFiles && at >= (window.filesFrom ?? 0)))
    return { ...window, filesFrom: taskAt };

  // The model has yet to read the outputs of its last step.
  const steps = pieces
    .slice(0, pieces.at(-1)?.at === answerAt ? -1 : undefined)
    .filter(({ step }) => step !== undefined);
  const outputs = sumOf(steps, outputSizeOf);
  const questions = earlier.filter(({ step }) => step === undefined);
  if (outputs > 0 && (questions.length === 0 || 2 * outputs > sumOf(pieces, sizeOf)))
    return { ...window, outputsFrom: afterHalfOf(steps, outputSizeOf) };
  if (questions.length > 0) return { ...window, from: questions[Math.ceil(questions.length / 2)]?.at ?? taskAt };
  if (steps.length > 0) return { ...window, stepsFrom: afterHalfOf(steps, sizeOf) };

  const { summary, summaryAt: _summaryAt, ...rest } = window;
  return summary !== undefined || pieces.some(({ at }) => at < questionAt) ? { ...rest, from: questionAt } : undefined;
}

/** Returns the window in which a summary replaces all but the question, after so many steps of its answer. */
export function compacted({ questionAt, answerAt }: Bounds, steps: number, summary: string): Window {
  return { from: questionAt, summaryAt: answerAt, summary, ...(steps > 0 && { stepsFrom: [answerAt, steps] }) };
}

/** Returns the window of the answer at `at`, after `count` messages have been put before that. */
export function shifted<Given extends Window>(window: Given, at: number, count: number): Given {
  const shift = (index: number): number => (index < at ? index : index + count);
  const { from, summaryAt, outputsFrom, stepsFrom } = window;
  return {
    ...window,
    // A summary of the whole answer lacks the messages that now precede it.
    ...(from !== undefined && { from: Math.min(from, at) }),
    ...(from !== undefined && from > at && { stepsFrom: [at + count + 1, 0] }),
    ...(summaryAt !== undefined && { summaryAt: shift(summaryAt) }),
    ...(outputsFrom && { outputsFrom: [shift(outputsFrom[0]), outputsFrom[1]] }),
    ...(stepsFrom && { stepsFrom: [shift(stepsFrom[0]), stepsFrom[1]] }),
  };
}

function piecesIn(window: Window, all: readonly Piece[]): Piece[] {
  return all.flatMap((piece) => {
    const { at, step, isUnanswered } = piece;
    if (!hasMessage(window, at, isUnanswered)) return [];
    if (step === undefined) return piece;
    if (isBefore(at, step, window.stepsFrom)) return [];
    return isBefore(at, step, window.outputsFrom) ? { ...piece, outputSize: 0 } : piece;
  });
}

type Measure = (piece: Piece) => number;
const outputSizeOf: Measure = ({ outputSize }) => outputSize;
const sizeOf: Measure = ({ size, outputSize }) => size + outputSize;
const sumOf = (pieces: readonly Piece[], measure: Measure): number =>
  pieces.reduce((sum, piece) => sum + measure(piece), 0);

/** Returns the position behind the oldest steps that make up half of the measure. */
function afterHalfOf(steps: readonly Piece[], measure: Measure): Position {
  let left = sumOf(steps, measure) / 2;
  const { at, step = 0 } = steps.find((piece) => {
    left -= measure(piece);
    return left <= 0;
  }) as Piece;
  return [at, step + 1];
}
