/** Where commands print, and how they report errors. */

import { emitKeypressEvents, type Key } from 'node:readline';
import { isQuorateError, messageOf } from '../base/errors.ts';
import { printableLines } from '../base/reporting/printable.ts';
import { describeThrown, explainCauses } from '../base/thrown.ts';
import { toJson } from '../control/json.ts';
import type { Terminal } from '../control/shell/terminal.ts';
import { paint } from '../control/text.ts';
import { exitCodeOf } from './exit-codes.ts';

export function processTerminal(): Terminal {
  return {
    out: (text) => void process.stdout.write(text),
    err: (text) => void process.stderr.write(text),
    drained,
    isTty: process.stdout.isTTY === true && process.env['TERM'] !== 'dumb',
    // Getters, because the window can be resized while a command runs.
    get columns() {
      return process.stdout.columns ?? 80;
    },
    get rows() {
      return process.stdout.rows ?? 24;
    },
    onKey: process.stdin.isTTY ? onKey : undefined,
  };
}

function drained(): Promise<void> | undefined {
  const { stdout } = process;
  return stdout.writableNeedDrain ? new Promise((resolve) => stdout.write('', () => resolve())) : undefined;
}

function onKey(listener: (key: string) => void): () => void {
  const { stdin } = process;
  const onPress = (typed: string | undefined, { name = typed, ctrl }: Key): void =>
    listener(`${ctrl ? 'ctrl-' : ''}${name}`);
  emitKeypressEvents(stdin);
  stdin.setRawMode(true).on('keypress', onPress).resume();
  return () => void stdin.off('keypress', onPress).setRawMode(false).pause();
}

/** Prints the error as JSON or as text, and returns the exit code. */
export function reportError(terminal: Terminal, json: boolean, error: unknown): number {
  const thrown = describeThrown(error);
  if (json) {
    const { code, message, data } = isQuorateError(error)
      ? error
      : { code: 'INTERNAL', message: messageOf(error), data: {} };
    terminal.err(`${toJson({ error: { code, message, data, ...(thrown.cause && { cause: thrown.cause }) } })}\n`);
  } else {
    const code = isQuorateError(error) ? ` ${paint.dim(`(${error.code})`)}` : '';
    const message = printableLines(messageOf(error));
    // The message may come from another node. Indent its later lines, so that they cannot pass for our output.
    terminal.err(`${paint.red('✗')} ${message.replace(/\n(?! )/g, '\n  ')}${code}\n`);
    const causes = explainCauses(thrown);
    if (causes !== undefined) terminal.err(`  caused by ${printableLines(causes)}\n`);
  }
  return exitCodeOf(error);
}
