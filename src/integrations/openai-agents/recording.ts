/** Reads a model's answer into what its step stores, and tells a whole stream from one that broke off. */
import {
  type Model,
  ModelBehaviorError,
  type ModelRequest,
  type ModelResponse,
  OPENAI_CHAT_COMPLETIONS_RAW_MODEL_EVENT_SOURCE,
  OpenAIChatCompletionsModel,
  type StreamEvent,
  UserError,
} from '@openai/agents';
import { nextSlice } from '../../base/run-scope.ts';
import { fieldOf } from '../../base/thrown-fields.ts';

export interface Recording {
  /** What a replay shows in the place of the live events. */
  readonly shown: StreamEvent[];
  /** The SDK acts on the response, so that waits until the step is stored. */
  readonly held: StreamEvent[];
}

/** Only fields that are enumerable get stored, and a model may answer with an object of a class that has getters. */
export function responseOf(given: ModelResponse): ModelResponse {
  const members = ['usage', 'output', 'responseId', 'requestId', 'providerData', 'rawUsage'] as const;
  return { ...given, ...Object.fromEntries(members.flatMap((key) => (key in given ? [[key, given[key]]] : []))) };
}

class EarlyEnd extends Error {
  override readonly name = 'StreamEndedEarly';
}

/** The SDK has its own classes for an answer that is whole but of no use, such as one that reached `maxTokens`. */
export const isBreak = (error: unknown, hasStreamed: boolean): boolean =>
  error instanceof EarlyEnd || (hasStreamed && !(error instanceof ModelBehaviorError || error instanceof UserError));

export async function record(
  model: Model,
  request: ModelRequest,
  show: (event: StreamEvent) => void,
): Promise<Recording> {
  const recording: Recording = { shown: [], held: [] };
  // This class makes a response of whatever has come when the stream ends, so its chunks must say that it was all.
  let isChat = model instanceof OpenAIChatCompletionsModel;
  let hasLastChunk = false;
  for await (const event of model.getStreamedResponse(request)) {
    const slice = nextSlice();
    if (slice !== undefined) await slice;
    request.signal?.throwIfAborted();
    if (event.type === 'response_done') {
      recording.held.push(event);
      continue;
    }
    if (event.type === 'model' && isChatChunk(event)) {
      isChat = true;
      hasLastChunk ||= isLast(event.event);
    }
    show(event);
    append(recording.shown, event);
  }
  if (recording.held.length > 0 && (hasLastChunk || !isChat)) return recording;
  request.signal?.throwIfAborted();
  const missing = isChat ? 'a finish_reason' : 'its final event';
  throw new EarlyEnd(
    `The model's stream ended without ${missing}, so its answer is not whole. Check the model's server, and any proxy before it.`,
  );
}

const isChatChunk = ({ providerData }: StreamEvent): boolean =>
  providerData?.['rawModelEventSource'] === OPENAI_CHAT_COMPLETIONS_RAW_MODEL_EVENT_SOURCE;

interface ChatChunk {
  readonly choices?: readonly { readonly finish_reason?: string | null }[];
  readonly usage?: { readonly completion_tokens?: number } | null;
}

/** Some servers give no reason, but end with a chunk that has only the usage. */
function isLast({ choices, usage }: ChatChunk): boolean {
  return choices?.length ? choices.some((one) => Boolean(one.finish_reason)) : Boolean(usage?.completion_tokens);
}

/** Joins the text, and drops the provider's own events, which take a hundred times its bytes. */
function append(events: StreamEvent[], event: StreamEvent): void {
  if (event.type === 'response_started') events.push({ type: event.type });
  if (event.type !== 'output_text_delta') return;
  const { providerData: _provider, ...text } = event;
  const last = events.at(-1);
  if (last?.type === text.type && fieldOf(last, 'itemId') === fieldOf(text, 'itemId')) last.delta += text.delta;
  else events.push(text);
}
