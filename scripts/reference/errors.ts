/** The error codes, from the comments on the members of `ErrorCode`. */
import { ts } from '../docs/typescript.ts';
import { fence } from './markdown.ts';
import { commentOf, declarationIn, fail, findAll } from './source.ts';

function entry(member: ts.LiteralTypeNode): string[] {
  // The comment stands before the member's `|`.
  const tokens = member.parent.getChildAt(0).getChildren();
  const { text, heading } = commentOf(tokens[tokens.indexOf(member) - 1] ?? member);
  const [, meaning, advice, data] = /^(.+)\n\nWhat to do: (.+?)\s+Data: (.+)$/s.exec(text) ?? [];
  return [
    heading === undefined ? '' : `## ${heading}`,
    `### ${member.getText().slice(1, -1)}`,
    meaning ?? fail(member, "The comment on a code needs an explanation, 'What to do:' and 'Data:'."),
    `**What to do:** ${advice}`,
    `**Data:** ${data}`,
  ];
}

export function errors(): string[] {
  const error = commentOf(declarationIn('src/base/errors.ts', 'QuorateError'));
  const thrown = commentOf(declarationIn('src/base/thrown.ts', 'Thrown'));
  const final = commentOf(declarationIn('src/base/thrown.ts', 'NonRetryableError'));
  const told = commentOf(declarationIn('src/base/thrown.ts', 'PublicError'));
  return [
    '# Errors',
    error.text,
    fence('ts', error.tags['example'] ?? ''),
    '`quorate help NO_QUORUM` prints the entry for a code in your terminal.',
    '## Errors of your code',
    thrown.tags['remarks'] ?? '',
    '## Errors for users',
    told.text,
    '## Errors and retries',
    final.text,
    final.tags['remarks'] ?? '',
    ...findAll(declarationIn('src/base/error-codes.ts', 'ErrorCode'), ts.isLiteralTypeNode).flatMap(entry),
  ];
}
