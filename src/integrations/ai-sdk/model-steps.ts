/** Middleware that makes each call of a model a step. Requests are not stored: each repeats the whole conversation. */
import { generateId, type LanguageModelMiddleware, type wrapLanguageModel } from 'ai';
import { type Flow, isQuorateError, type StepContext } from '../../index.ts';
import { checkedRetries, isRetryable, withRetries } from './model-retries.ts';
import { Live, Steps, signalOf } from './steps.ts';

type Model = ReturnType<typeof wrapLanguageModel>;
type Params = Parameters<Model['doGenerate']>[0];
type Generated = Awaited<ReturnType<Model['doGenerate']>>;
type Streamed = Awaited<ReturnType<Model['doStream']>>;
type Part = Streamed['stream'] extends ReadableStream<infer One> ? One : never;
type Head = Omit<Streamed, 'stream' | 'request'>;

export interface DurableCallsOptions {
  /** How often a call is retried after an error that the provider calls retryable. Default 2. */
  readonly maxRetries?: number | undefined;
}

/**
 * Returns middleware that makes each call of a model a step of `flow`. Put it first, so that a replay reaches no other
 * middleware. It leaves tools alone: `durable` does both.
 *
 * @example
 * const durableModel = wrapLanguageModel({ model, middleware: durableCalls(flow) });
 */
export function durableCalls(flow: Flow, options: DurableCallsOptions = {}): LanguageModelMiddleware {
  return modelSteps(new Steps(flow), options);
}

export function modelSteps(steps: Steps, options: DurableCallsOptions): LanguageModelMiddleware {
  const maxRetries = checkedRetries(options.maxRetries);
  return {
    specificationVersion: 'v4',
    wrapGenerate: ({ model, params }) =>
      withRetries(steps.flow, maxRetries, () =>
        steps.run('model', (step) => generate(model, paramsIn(step, params)), shown(model)),
      ),
    wrapStream: ({ model, params }) => stream(steps, maxRetries, model, params),
  };
}

const shown = ({ provider, modelId }: Model): { readonly input: unknown } => ({ input: { provider, modelId } });

function paramsIn(step: StepContext, params: Params): Params {
  params.abortSignal?.throwIfAborted();
  return { ...params, abortSignal: signalOf(step, params.abortSignal) };
}

/** Every member of the mesh can read a journal. */
function withoutCookies({ 'set-cookie': _cookies, ...headers }: Record<string, string> = {}): Record<string, string> {
  return headers;
}

async function generate(model: Model, params: Params): Promise<Generated> {
  const { request: _request, response: given = {}, ...result } = await model.doGenerate(params);
  // The SDK would make up another id and time on each replay.
  const { body: _body, id = generateId(), timestamp = new Date(), headers, ...response } = given;
  return { ...result, response: { ...response, id, timestamp, headers: withoutCookies(headers) } };
}

interface Recording {
  readonly head: Head;
  readonly parts: Part[];
  /** What reading the stream has thrown after these parts. */
  broken?: { readonly error: unknown };
}

/** These parts are held until an attempt has output, so that a retry does not repeat them. */
const isPreamble = ({ type }: Part): boolean => ['stream-start', 'response-metadata', 'raw'].includes(type);

/** The SDK acts on these parts, by making further calls. So they, and all that follow, wait until the step is stored. */
const leadsToCalls = (part: Part): boolean =>
  part.type === 'tool-call'
    ? part.providerExecuted !== true
    : ['finish', 'error', 'file', 'reasoning-file'].includes(part.type);

async function stream(steps: Steps, maxRetries: number, model: Model, params: Params): Promise<Streamed> {
  const live = new Live<Part>();
  const opened = Promise.withResolvers<Head>();
  let isOpen = false;
  const open = (head: Head): void => {
    isOpen = true;
    opened.resolve(head);
  };
  const attempt = async (): Promise<void> => {
    const listener = { sent: 0, open, live };
    const run = (step: StepContext): Promise<Recording> => record(model, paramsIn(step, params), listener);
    const { head, parts, broken } = await steps.run('model', run, shown(model));
    open(head);
    const first = parts.find((part) => !isPreamble(part));
    const early = first === undefined ? broken : first.type === 'error' ? first : undefined;
    if (early !== undefined && maxRetries > 0 && isRetryable(early.error)) throw early.error;
    for (const part of parts.slice(listener.sent)) live.push(part);
    if (broken !== undefined) breaking = broken;
  };
  let breaking: Recording['broken'];
  const ended = withRetries(steps.flow, maxRetries, attempt).catch((error: unknown) => {
    if (isOpen) live.push({ type: 'error', error });
    else opened.reject(error);
  });
  async function* parts(): AsyncGenerator<Part> {
    yield* live.until(ended);
    if (breaking !== undefined) throw breaking.error;
  }
  return { ...(await opened.promise), stream: ReadableStream.from(parts()) };
}

interface Listener {
  /** How many of the recorded parts have been passed on. */
  sent: number;
  readonly open: (head: Head) => void;
  readonly live: Live<Part>;
}

async function record(model: Model, params: Params, listener: Listener): Promise<Recording> {
  const { stream, response } = await model.doStream(params);
  const recording: Recording = { head: { response: { headers: withoutCookies(response?.headers) } }, parts: [] };
  const { head, parts } = recording;
  listener.open(head);
  let isHeld = false;
  try {
    for await (const part of stream) {
      params.abortSignal?.throwIfAborted();
      isHeld ||= leadsToCalls(part);
      if (part.type === 'ping') {
        listener.live.push(part);
        continue;
      }
      const isLive = !isHeld && (listener.sent > 0 || !isPreamble(part));
      if (isLive) for (const one of [...parts.slice(listener.sent), part]) listener.live.push(one);
      if (part.type === 'finish') parts.push(identityAfter(parts));
      append(parts, part);
      if (isLive) listener.sent = parts.length;
    }
  } catch (error) {
    // The process is stopping, and the next owner of the run makes the call again.
    if (isQuorateError(error, 'STOPPED')) throw error;
    recording.broken = { error };
  }
  // A provider may end an aborted stream as if it were whole.
  if (!parts.some(({ type }) => type === 'finish')) params.abortSignal?.throwIfAborted();
  return recording;
}

/** The SDK would make up another id and time on each replay, if the provider gives none. */
function identityAfter(parts: readonly Part[]): Part {
  const given = parts.filter((part) => part.type === 'response-metadata');
  const id = given.findLast((part) => part.id !== undefined)?.id ?? generateId();
  const timestamp = given.findLast((part) => part.timestamp !== undefined)?.timestamp ?? new Date();
  return { type: 'response-metadata', id, timestamp };
}

/** Joins the deltas of one block, each of which would take ten times the bytes of its text. */
function append(parts: Part[], part: Part): void {
  const last = parts.at(-1);
  const goesOn = last?.type === part.type && 'delta' in last && 'delta' in part && last.id === part.id;
  if (goesOn && part.providerMetadata === undefined)
    parts[parts.length - 1] = { ...last, delta: last.delta + part.delta };
  else parts.push(part);
}
