/** The form `send(kind, key).action(message, options)`, and the mistakes that can be found in it at once. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { copyToStore } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import { extraArgument, hasExtraArgument } from '../../../base/extra-argument.ts';
import { type Addressed, type Messaging, messaging } from '../../../base/forwarding.ts';
import { handlerFailed, invalidMessage } from '../../../protocols/messaging/outcome.ts';
import { type AgentDefinition, definitionMark, isAgentDefinition } from '../../../work/workflows/agent-definition.ts';
import { agentNamed } from '../../../work/workflows/agent-named.ts';
import type { Way } from '../api/messages.ts';

/** The arguments of `send`, `flow.send` and `flow.call`. */
export type Naming = [of: string | AgentDefinition, key: unknown, extra?: unknown];

/** Returns an object on which each action of an agent is a method. `flow` is one that the mesh has made. */
export function recipientOf<Recipient>(flow: object, way: Way, [of, which, extra]: Naming): Recipient {
  if (extra !== undefined) {
    const text = `${way} takes only a kind and a key. Write ${way}(kind, key).action(message, options).`;
    throw new QuorateError('INVALID_ARGUMENT', text, { reason: 'extra-argument' });
  }
  const addressed = address(way, of, which);
  const send: Messaging = Reflect.get(flow, messaging);
  return new Proxy(Object.freeze({}), {
    get(_target, method) {
      // `await` reads `then`, `JSON.stringify` reads `toJSON`, and `String` reads methods of `Object.prototype`.
      if (typeof method !== 'string' || method === 'then' || method === 'toJSON') return undefined;
      if (method in Object.prototype) return Reflect.get(Object.prototype, method);
      return (message: unknown, options?: object, ...further: unknown[]) => {
        if (hasExtraArgument(options, further)) throw extraArgument(method);
        return send(way, { ...addressed(method, message), options });
      };
    },
  }) as Recipient;
}

/** Returns a function that makes the messages to one agent, with what its definition says about each. */
export function address(way: Way, of: Naming[0], which: unknown): (method: string, message: unknown) => Addressed {
  const { kind, id } = agentNamed(way, of, which);
  const key = id.slice(kind.length + 1);
  return (method, message) => {
    if (!isAgentDefinition(of)) return { kind, key, method, message };
    checkAction(way, of, method, message);
    const { home } = of[definitionMark] as { home?: string };
    return { kind, key, method, message, isByKey: home === 'byKey', misfit: misfitOf(of, id, method, message) };
  };
}

/** What this file reads of a definition. */
type Methods = Readonly<Record<'actions' | 'queries', Readonly<Record<string, { readonly length: number }>>>>;

/** Returns why the action's schema refuses a message. Once sent, it would be stuck, and hold up the sender's later ones. */
function misfitOf(definition: AgentDefinition, agent: string, method: string, message: unknown): Addressed['misfit'] {
  const { methods } = definition[definitionMark] as { methods?: Record<string, { input?: StandardSchemaV1 }> };
  const errorIn = (result: StandardSchemaV1.Result<unknown> | undefined): Error | undefined =>
    result?.issues && invalidMessage(agent, method, result.issues);
  // The schema gets a copy, because a transform in it may change its argument.
  const result = methods?.[method]?.input?.['~standard'].validate(copyToStore('A message', message));
  if (result instanceof Promise) return result.then(errorIn, (error: unknown) => handlerFailed(agent, method, error));
  return errorIn(result);
}

function checkAction(way: Way, definition: AgentDefinition, method: string, message: unknown): void {
  const { name: kind } = definition;
  const { actions, queries } = definition[definitionMark] as Methods;
  const action = actions[method];
  if (action === undefined) {
    const text = Object.hasOwn(queries, method)
      ? `'${method}' is a query of '${kind}', and ${way} takes only actions. Write: await flow.step('${method}', () => agents.get(${kind}, key).${method}()).`
      : `The kind '${kind}' has no action '${method}'${didYouMean(method, Object.keys(actions))}.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { kind, method, reason: 'not-an-action' });
  }
  const fields = action.length < 2 && typeof message === 'object' ? Object.keys(message ?? {}) : [];
  if (fields.length > 0 && fields.every((field) => ['delayMs', 'timeoutMs', 'signal'].includes(field))) {
    const text = `'${method}' requires no message, and got options in its place. Write ${method}(undefined, { ${fields.join(', ')} }).`;
    throw new QuorateError('INVALID_ARGUMENT', text, { reason: 'extra-argument' });
  }
}
