/** The steps of one runner. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { ModelBehaviorError, ModelTimeoutError, ToolTimeoutError, UserError } from '@openai/agents';
import type { Flow, StepContext, StepOptions } from '../../index.ts';
import { FlowSteps } from '../flow-steps.ts';
import { packing } from '../packing.ts';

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
  constructor(flow: Flow) {
    super(flow, stored);
  }

  /** An agent that a tool or guardrail runs is part of that step, and makes no steps of its own. */
  get isInStep(): boolean {
    return running.getStore() === this.flow;
  }

  override run<T>(name: string, work: (step: StepContext) => T | PromiseLike<T>, options?: StepOptions<T>): Promise<T> {
    return super.run(name, (step) => running.run(this.flow, work, step), options);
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
  return { ...guardrail, [method]: (given: unknown) => steps.run('guardrail', () => judge(given), { input }) };
}
