/**
 * Two chats, and what the server's log must show of each. The model has no format for calling tools, so a call of `read`
 * is added to each of its answers but the last. Their text, the summary and the refusals are the server's own.
 */
import type { LanguageModelV4, LanguageModelV4StreamPart } from '@ai-sdk/provider';
import { streamText, tool, wrapLanguageModel } from 'ai';
import * as z from 'zod';
import { type ChatSettings, defineChat, durable } from '../../src/ai-sdk.ts';
import { documents } from './documents.ts';
import { type Due, labelOf, overflowsIn, problemsOfCall, served } from './log.ts';

export const task = 'Read the documents, and say what they are about.';
export const correction = 'Speak only of the streams.';
/** The summary is written after the first call. During this one the correction is sent, and the worker is killed. */
export const steeredCall = 3;
const lastCalls = { 'chat-steering': 5, 'chat-overflow': 4 };
type Name = keyof typeof lastCalls;
const summaryLabel = '[chat-steering summary]';

/** What `read` returns after a call begins with this. */
const headingOf = (call: number): string => `Document ${call}:`;

/** `onPiece` is told of each piece of an answer, with the label of its call. */
export function chatsWith(model: LanguageModelV4, onPiece: (label: string) => void = () => {}) {
  function modelOfCall(name: Name, call: number): LanguageModelV4 {
    const addCall = (): TransformStream<LanguageModelV4StreamPart, LanguageModelV4StreamPart> =>
      new TransformStream({
        transform(part, parts) {
          if (part.type === 'text-delta') onPiece(labelOf(name, call));
          if (part.type === 'finish' && call < lastCalls[name])
            parts.enqueue({ type: 'tool-call', toolCallId: `${call}`, toolName: 'read', input: `{"call":${call}}` });
          parts.enqueue(part);
        },
      });
    return wrapLanguageModel({
      model,
      middleware: {
        wrapStream: async ({ params: { tools: _tools, toolChoice: _toolChoice, ...params } }) => ({
          stream: (await model.doStream(params)).stream.pipeThrough(addCall()),
        }),
      },
    });
  }

  function settingsOf(name: Name, firstCall: number, outputs: readonly string[]): ChatSettings {
    const read = tool({
      inputSchema: z.object({ call: z.number() }),
      execute: ({ call }) => `${headingOf(call)} ${outputs[call % outputs.length]}`,
    });
    return {
      model,
      tools: { read },
      prepareStep: ({ stepNumber }) => ({
        model: modelOfCall(name, firstCall + stepNumber),
        instructions: labelOf(name, firstCall + stepNumber),
      }),
    };
  }

  const steering = defineChat({
    name: 'chat-steering',
    overlap: 'steer',
    settings: (_, { text }) => settingsOf('chat-steering', text === task ? 1 : steeredCall + 1, documents),
    async beforeStep({ flow }, step) {
      if (step.text !== task || step.stepNumber !== 1) return;
      const messages = [...(await step.messages()), { role: 'user', content: 'Sum up your work so far.' } as const];
      step.compact(await streamText(durable(flow, { model, instructions: summaryLabel, messages })).text);
    },
  });
  // Each digit is a token, so the server's context has room for two of these outputs, and not for three.
  const digits = '0123456789'.repeat(70);
  const overflow = defineChat({ name: 'chat-overflow', settings: () => settingsOf('chat-overflow', 1, [digits]) });
  return { steering, overflow };
}

/** `answers` are the texts of the history's steps. */
export function problemsOfSteering(answers: readonly string[], logs: readonly string[]): string[] {
  const summary = served(logs, summaryLabel).finished[0]?.text.trim() || 'a summary';
  const compacted = { has: [task, summary], lacks: [headingOf(1)] };
  const dues: Due[] = [
    { answer: answers[0], has: [task] },
    { answer: answers[1], ...compacted },
    // The worker that takes over finds the correction, and so does not repeat the call.
    { finished: 0 },
    { answer: answers[2], ...compacted, has: [task, summary, headingOf(2), correction] },
    { answer: answers[3], ...compacted, has: [task, summary, headingOf(2), correction, headingOf(4)] },
  ];
  return [
    ...problemsOfCall(logs, summaryLabel, { has: [task, headingOf(1)] }),
    ...dues.flatMap((due, at) => problemsOfCall(logs, labelOf('chat-steering', at + 1), due)),
  ];
}

export function problemsOfOverflow(answers: readonly string[], logs: readonly string[]): string[] {
  const refusals = overflowsIn(logs);
  const dues: Due[] = [
    { answer: answers[0] },
    { answer: answers[1] },
    { answer: answers[2], has: [headingOf(1), headingOf(2)] },
    { answer: answers[3], asked: 1 + refusals, has: [task, headingOf(3)], lacks: [headingOf(1)] },
  ];
  return [
    ...(refusals === 0 ? ['the server has refused no prompt for its size'] : []),
    ...dues.flatMap((due, at) => problemsOfCall(logs, labelOf('chat-overflow', at + 1), due)),
  ];
}
