/** Turns an operation into a command that sends it to a running node and prints the replies. */

import { isQuorateError } from '../base/errors.ts';
import { toJson } from '../control/json.ts';
import type { Operation } from '../control/operation.ts';
import { readable, readableReply } from '../control/shell/readable.ts';
import { chooseNode } from '../control/shell/running-node.ts';
import { paint } from '../control/text.ts';
import type { Value } from '../index.ts';
import { writeCertificate } from './certificate-file.ts';
import type { CliCommand } from './command.ts';
import { exitCodes } from './exit-codes.ts';

/** The notice is printed only if no reply or error has arrived within this time. */
const noticeAfterMs = 200;

export function asking(operation: Operation, onReply?: (reply: Value) => void): CliCommand {
  return {
    ...operation,
    async run(input, { terminal, interrupted, json, node, typed }) {
      using client = (await chooseNode(node, { mustBeNamed: operation.isAboutNode === true })).client;
      const notice = json ? undefined : operation.notice?.(readable(input));
      const timer = setTimeout(() => {
        if (notice !== undefined) terminal.err(`${paint.dim(notice)}\n`);
      }, noticeAfterMs);
      const reader = { self: client.greeting.node, nameOf: client.nameOf };
      const file = typed['certificate'];
      let code: number = exitCodes.ok;
      try {
        for await (const item of client.stream(operation.name, input as Record<string, Value>, interrupted)) {
          clearTimeout(timer);
          onReply?.(item);
          const { certificate, answer } = typeof file === 'string' ? certified(item) : { answer: item };
          const shown = json || operation.isVerbatim ? answer : readableReply(answer);
          if (json) for (const value of linesOf(operation, answer)) terminal.out(`${toJson(value)}\n`);
          else terminal.out(operation.text?.(shown, reader, readable(input)) ?? '');
          code ||= exitCodes[operation.outcome?.(answer, input) ?? 'ok'];
          if (certificate !== undefined) await writeCertificate(String(file), certificate);
        }
      } finally {
        clearTimeout(timer);
      }
      // If the abort reason is a `QuorateError`, the output was closed. That does not count as an interrupt.
      const isCutOff = interrupted.aborted && !isQuorateError(interrupted.reason) && !operation.isEndless;
      return isCutOff ? exitCodes.interrupted : code;
    },
  };
}

function linesOf(operation: Operation, answer: Value): readonly unknown[] {
  return operation.json?.(answer) ?? (Array.isArray(answer) ? answer : [answer]);
}

/** Separates the certificate from the other fields of a reply. */
function certified(item: Value): { readonly certificate: Value; readonly answer: Value } {
  const { certificate, ...answer } = item as { readonly [key: string]: Value };
  return { certificate, answer };
}
