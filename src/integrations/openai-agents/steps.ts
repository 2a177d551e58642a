/** The steps of one runner. */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  type AgentOutputItem,
  ModelBehaviorError,
  ModelTimeoutError,
  ToolTimeoutError,
  UserError,
} from '@openai/agents';
import type { Flow, StepContext, StepOptions } from '../../index.ts';
import { FlowSteps } from '../flow-steps.ts';
import { packing } from '../packing.ts';
import { withMembers } from '../wrappers.ts';

/** The SDK and its users decide by these classes. */
function restore(error: Error): Error {
  if (error.name === 'ToolTimeoutError') return new ToolTimeoutError(error as never);
  const known = [ModelBehaviorError, ModelTimeoutError, UserError].find(({ name }) => name === error.name);
  return known === undefined ? error : Object.setPrototypeOf(error, known.prototype);
}

// The `state` of an error has the whole conversation.
export const stored = packing({ omittedFields: ['state'], restore });

const running = new AsyncLocalStorage<Flow>();

export class Steps extends FlowSteps {
  /**
   * The model's last output, if it is from the journal of a release that made fewer steps: none for tools that were
   * found at run time, and none for a turn that a guardrail had blocked. That turn must replay as it went.
   */
  earlierOutput: readonly AgentOutputItem[] | undefined;

  constructor(flow: Flow) {
    super(flow, stored);
  }

  get isEarlierTurn(): boolean {
    return this.earlierOutput !== undefined;
  }

  /** An agent that a tool or guardrail runs is part of that step, and makes no steps of its own. */
  get isInStep(): boolean {
    return running.getStore() === this.flow;
  }

  override run<T>(name: string, work: (step: StepContext) => T | PromiseLike<T>, options?: StepOptions<T>): Promise<T> {
    return super.run(name, (step) => running.run(this.flow, work, step), options);
  }

  /** Runs a call of a model. */
  async answer<T extends object>(
    work: (step: StepContext) => Promise<T>,
    outputOf: (answer: T) => readonly AgentOutputItem[],
  ): Promise<T> {
    const { $format, ...answer } = await this.run('model', async (step) => ({ ...(await work(step)), $format: 2 }));
    this.earlierOutput = $format === undefined ? outputOf(answer as T) : undefined;
    return answer as T;
  }
}

/** Returns a guardrail whose verdict is a step: it may ask a model, and take longer than those beside it. */
export function guardrailSteps<Guardrail extends { readonly name: string }>(
  steps: Steps,
  guardrail: Guardrail,
  method: keyof Guardrail,
): Guardrail {
  const judge = (guardrail[method] as (given: unknown) => unknown).bind(guardrail);
  const input = guardrail.name;
  const inStep = (given: unknown): unknown => steps.run('guardrail', () => judge(given), { input });
  return withMembers(guardrail, (key) => (key === method ? inStep : undefined));
}
