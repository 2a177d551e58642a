/** The calls that one tool loop makes in a workflow, and how the SDK's values and errors go into the journal. */
import { AISDKError, APICallError, StreamProviderError } from 'ai';
import { type Addressed, type Messaging, messaging } from '../../base/forwarding.ts';
import {
  type Approval,
  type Flow,
  type FlowCallOptions,
  isQuorateError,
  QuorateError,
  type StepContext,
  type StepOptions,
} from '../../index.ts';
import { FlowSteps } from '../flow-steps.ts';
import { packing } from '../packing.ts';
import type { CallParams, ModelPart } from './token-count.ts';

export { Live, signalOf } from '../flow-steps.ts';

// The error of a provider quotes the request, which is the whole conversation.
const stored = packing({ omittedFields: ['requestBodyValues', 'lastError'], restore: asSdkError });
export const { pack, unpack, storable, restore } = stored;

/** Gives a stored error of the SDK its class back, as far as `isInstance` is used to decide something. */
function asSdkError(error: Error): Error {
  const { name, message, cause } = error;
  if (!name.startsWith('AI_')) return error;
  const fields = { ...error, name, message, cause };
  if (name === 'AI_APICallError') {
    return Object.assign(new APICallError({ url: '', requestBodyValues: undefined, ...fields }), error);
  }
  return Object.assign(
    name === 'AI_StreamProviderError' ? new StreamProviderError(fields) : new AISDKError(fields),
    error,
  );
}

export type AskOptions = NonNullable<Parameters<Flow['approve']>[2]>;

export interface CallOfTool {
  readonly toolName: string;
  readonly toolCallId: string;
}

/** What the user of a chat may see of a sub-agent. See `SubAgentOptions`. */
export interface Sight {
  readonly showProgress?: boolean | undefined;
  readonly askUser?: Readonly<Record<string, readonly string[]>> | undefined;
}

/** Returns what the action of a sub-agent has thrown, or the reason for the abort of its call. */
export function causeOfCall(error: Error): unknown {
  const isWrapped = isQuorateError(error, 'HANDLER_FAILED') || error.name === 'AbortError';
  return isWrapped ? error.cause : error;
}

export class Steps extends FlowSteps {
  /** The signal of the latest model call. The SDK does not pass it to the question whether a tool may run. */
  signal: AbortSignal | undefined;
  /** Set if the journal says that the loop was aborted during a tool call. On a replay, no signal says so. */
  wasAborted = false;

  constructor(flow: Flow) {
    super(flow, stored);
  }

  /** Called within the step of a model, before it sends its request. */
  onRequest(_params: CallParams): void {}

  /** Called for each part that a model streams. */
  onPart(_part: ModelPart): void {}

  runTool<T extends object>(
    { toolName }: CallOfTool,
    work: (step: StepContext) => Promise<T>,
    options: StepOptions<T>,
  ): Promise<T> {
    return this.run(`tool ${toolName}`, work, options);
  }

  /** Calls the agent to which the step of a tool has left its work. */
  async callAgent(_tool: CallOfTool, addressed: Addressed, options: FlowCallOptions): Promise<unknown> {
    const send: Messaging = Reflect.get(this.flow, messaging);
    try {
      return await send('flow.call', { ...addressed, options });
    } catch (error) {
      throw causeOfCall(error as Error);
    }
  }

  /** Starts a sub-agent in the background, from the step of its tool. Returns the result of that step. */
  async startAgent({ toolName }: CallOfTool, _call: Addressed, _sight: Sight, _step: StepContext): Promise<object> {
    const text = `The sub-agent of '${toolName}' cannot run in the background, because only a chat takes its result later. Leave out that option.`;
    throw new QuorateError('NOT_PERMITTED', text, { tool: toolName });
  }

  approve(name: string, question: unknown, options: AskOptions): Promise<Approval> {
    return this.flow.approve(name, question, options);
  }

  /** Waits before another attempt of the model call that has failed with this error. */
  pause(ms: number, signal: AbortSignal | undefined, _error: unknown): Promise<void> {
    return this.flow.sleep(ms, { signal });
  }
}
