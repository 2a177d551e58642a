/** The options of a chat, and how they reach the code that serves its definition. */
import * as v from 'valibot';
import { invalid, oneOf, wholeFrom } from '../../../base/checks/arguments.ts';
import type { AgentDefinition } from '../../../index.ts';
import type { ChatConfig } from './conversation.ts';
import { all } from './page-methods.ts';
import { maxBytesWithFiles } from './requests.ts';

export const chatOptions = {
  promptTurns: v.optional(wholeFrom(0, all), all),
  promptAuthors: v.optional(v.boolean('must be true or false')),
  overlap: v.optional(oneOf('queue', 'steer', 'interrupt'), 'queue'),
  maxMessageBytes: v.optional(wholeFrom(1, maxBytesWithFiles)),
  files: v.optional(oneOf('references', 'data-urls')),
  stallMs: v.optional(v.pipe(v.number('must be a number'), v.minValue(1, 'must be at least 1')), 300_000),
  maxWaitMs: v.optional(v.pipe(v.number('must be a number'), v.minValue(0, 'must not be negative')), 600_000),
};

export const configMark = Symbol.for('quorate.chat');

export function configOf(definition: AgentDefinition): ChatConfig {
  const config = (definition as { [configMark]?: ChatConfig } | undefined)?.[configMark];
  if (config !== undefined) return config;
  throw invalid('There are no chats to serve', { definition: 'must be what defineChat has returned' });
}
