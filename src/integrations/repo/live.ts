/** Shows the board above an input line for answers, and redraws it on every change until the user exits. */

import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { stripVTControlCharacters } from 'node:util';
import { ignoring } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { printableLines } from '../../base/reporting/printable.ts';
import type { ControlClient } from '../../control/client.ts';
import type { Terminal } from '../../control/shell/terminal.ts';
import { paint } from '../../control/text.ts';
import type { Checkout } from '../sessions/checkout.ts';
import { answer, type Board, describeBoard, type Question, readBoard } from './board.ts';

const lookEveryMs = 500;
const howToAnswer = 'Type the number and your answer: 1 yes';

/** Gives each question a stable number, because the list may change while the user is typing an answer. */
export class Numbers {
  readonly #all: string[] = [];
  #open: readonly Question[] = [];

  readonly of = (question: Question): number => {
    const key = JSON.stringify([question.operation, question.input]);
    if (!this.#all.includes(key)) this.#all.push(key);
    return this.#all.indexOf(key) + 1;
  };

  show(questions: readonly Question[]): void {
    this.#open = questions;
  }

  /**
   * Parses a line such as `2 yes` into a question and its answer. The number is required, so that a newly arrived
   * question cannot receive an answer meant for another.
   */
  meant(line: string): { readonly question: Question; readonly words: string } | undefined {
    const [, number, words = ''] = /^\s*(\d+)[\s.:)]+(.*\S)/.exec(line) ?? [];
    const question = this.#open.find((one) => this.of(one) === Number(number));
    return question && { question, words };
  }
}

/** Returns a function that reads the board. If a read fails, the function returns the previous board and the reason. */
export function boardReader(
  client: ControlClient,
  checkout: Checkout,
): () => Promise<{ readonly board: Board; readonly trouble: string }> {
  let last: Board | undefined;
  return async () => {
    try {
      last = await readBoard(client, checkout);
      return { board: last, trouble: '' };
    } catch (error) {
      if (last === undefined || !client.isOpen) throw error;
      return { board: last, trouble: `This may be out of date: ${printableLines(messageOf(error))}\n` };
    }
  };
}

/** Returns the number of screen rows that the text occupies after line wrapping. */
export function heightOf(text: string, columns: number): number {
  const lines = stripVTControlCharacters(text).split('\n').slice(0, -1);
  return lines.reduce((rows, line) => rows + Math.max(1, Math.ceil(line.length / columns)), 0);
}

export async function showLive(
  client: ControlClient,
  checkout: Checkout,
  terminal: Terminal,
  interrupted: AbortSignal,
): Promise<void> {
  const over = new AbortController();
  const end = (): void => over.abort();
  interrupted.addEventListener('abort', end, { once: true });
  const typed = createInterface({ input: process.stdin, output: process.stdout });
  typed.once('close', end); // Ctrl-C and Ctrl-D close it too.
  const numbers = new Numbers();
  const read = boardReader(client, checkout);
  let said = '';
  let drawn = '';
  /** The number of rows from the top of the board to the input line. */
  let height = 0;
  typed.on('line', async (line) => {
    height += 1;
    drawn = '';
    said = await reply(client, numbers, line);
  });
  try {
    while (!over.signal.aborted) {
      const { board, trouble } = await read();
      numbers.show(board.questions);
      const hint = board.questions.length === 0 ? 'Ctrl-C exits; the agents keep running.' : howToAnswer;
      const text = `\n${describeBoard(board, numbers.of)}\n${paint.yellow(trouble)}${paint.dim(`${said}${hint}`)}\n`;
      if (text !== drawn && !over.signal.aborted) {
        const up = height + typed.getCursorPos().rows;
        terminal.out(`\r${up > 0 ? `\x1b[${up}A` : ''}\x1b[J${text}`);
        typed.prompt(true);
        drawn = text;
        height = heightOf(text, terminal.columns);
      }
      await pause(lookEveryMs, undefined, { signal: over.signal }).catch(ignoring('ABORT_ERR'));
    }
  } finally {
    typed.close();
    terminal.out('\n');
  }
}

/** Sends the answer in `line`, and returns the message to show. */
async function reply(client: ControlClient, numbers: Numbers, line: string): Promise<string> {
  if (line.trim() === '') return '';
  const meant = numbers.meant(line);
  if (meant === undefined) return 'Nothing was answered: begin with the number of an open question. ';
  try {
    await answer(client, meant.question, meant.words);
    return 'Answered. ';
  } catch (error) {
    return `${printableLines(messageOf(error))} `;
  }
}
