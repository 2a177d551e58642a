/** `agents.define`: checks the options of a supervised kind, and gives its factory a context at each start. */

import * as v from 'valibot';
import { isOneOf, neverUnhandled } from '../../base/catching.ts';
import { checkOptions, oneOf, type Problems, wholeFrom } from '../../base/checks/arguments.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Warn } from '../../base/reporting/warn-once.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { isPlainObject } from '../../crdt/registry/record.ts';
import { ifHandlerThrows } from '../../protocols/messaging/invocation.ts';
import type { AgentHandler } from '../../protocols/messaging/messaging.ts';
import type { AgentContext, AgentFactory } from '../api/factory.ts';
import type { AgentFeatures } from '../shared/kinds/context.ts';
import type { HostedKind, InstanceContext } from '../shared/kinds/hosted-kinds.ts';
import {
  commonConfig,
  commonOptions,
  commonProblems,
  flag,
  type KindConfig,
  registryFields,
  unchecked,
} from '../shared/kinds/kind-options.ts';
import { checkedState, viewOf } from '../shared/states/state-view.ts';
import { missingIn, type OpenedState, openState, storedState } from '../shared/states/stored-form.ts';

export interface SupervisedKindParts extends Pick<Runtime, 'onError'> {
  readonly features: AgentFeatures;
  readonly startChild: (parent: AgentId) => AgentContext['startChild'];
  readonly warn?: Warn | undefined;
}

const ownOptions = {
  ...commonOptions,
  initialState: v.optional(v.custom<object>(isPlainObject, 'must be a plain object, such as { count: 0 }')),
  restart: v.optional(oneOf('permanent', 'transient', 'temporary'), 'permanent'),
  consistency: v.optional(oneOf('eventual', 'strong')),
  count: v.optional(wholeFrom(0, 10_000)),
  perZone: v.optional(wholeFrom(0, 1_000)),
  onEveryNode: flag,
  replace: flag,
};
const schema = v.strictObject({ ...(unchecked(...registryFields) as object), ...ownOptions });

function problemsOfNumber({ count, perZone, onEveryNode }: Partial<v.InferOutput<typeof schema>>): Problems {
  const numbers = [count !== undefined, perZone !== undefined, onEveryNode === true].filter(Boolean);
  return numbers.length > 1 ? { count: 'cannot be given with perZone or onEveryNode: choose one of them' } : {};
}

/** Throws `INVALID_ARGUMENT` with `data.fields`. */
export function supervisedKind(
  name: string,
  factory: AgentFactory<AgentHandler, Value, Value>,
  options: object,
  parts: SupervisedKindParts,
): HostedKind {
  const checked = checkOptions('kind of agents', schema, { ...options, name }, (given) => ({
    ...commonProblems(given),
    ...problemsOfNumber(given),
  }));
  if (typeof factory !== 'function') {
    const text = `The factory of '${name}' must be a function that returns an agent.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { fields: { factory: 'must be a function' } });
  }
  const { initialState, restart, consistency, merge, count, perZone, onEveryNode, replace } = checked;
  const config: KindConfig = {
    ...commonConfig(checked),
    isDefined: false,
    initialState: copyPayload(initialState),
    restart,
    consistency: consistency ?? (merge && 'eventual'),
    count,
    perZone,
    onEveryNode,
    replace,
  };
  const { methods = {} } = config.metadata as { readonly methods?: object };
  return {
    config,
    facts: { described: Object.keys(methods) },
    make: async (instance) => ({ handler: await factory(contextOf(config, instance, parts)) }),
  };
}

function contextOf(config: KindConfig, instance: InstanceContext, parts: SupervisedKindParts): AgentContext {
  const { id, input, signal, store, onDone, onFailed } = instance;
  const { token } = store;
  const state = new SavedState(config, instance, parts.warn);
  // A supervised agent is always awake.
  const keepAwake = (work: PromiseLike<unknown>): void =>
    void Promise.resolve(work).catch((error: unknown) => parts.onError(error, `agent ${id}`));
  return {
    id,
    kind: config.name,
    input,
    state: state.shown,
    token,
    signal,
    save: neverUnhandled((value) => state.save(value)),
    done: onDone,
    fail: (error) => onFailed(error ?? new Error('It gave no reason.')),
    startChild: parts.startChild(id),
    ...parts.features.membersOf({ id, signal, token, keepAwake }),
  };
}

/** The state of one instance, which its code saves whole. */
class SavedState {
  /** The `state` of the context. If the kind has `initialState`, it is a view of the latest save. */
  readonly shown: Value;
  readonly #config: KindConfig;
  readonly #instance: InstanceContext;
  readonly #removed: OpenedState['removed'];
  /** The object behind the view, if there is one. */
  #latest: object | undefined;
  #isLastSaveRefused = false;

  /** Throws `WRONG_VERSION`, and what `migrate` throws. */
  constructor(config: KindConfig, instance: InstanceContext, warn: Warn | undefined) {
    const { name, initialState } = config;
    const { state, removed } = openState(config, instance.stored);
    this.#config = config;
    this.#instance = instance;
    this.#removed = removed;
    this.shown = state;
    if (initialState === undefined) return;
    this.#latest = checkedState(instance.id, state);
    this.shown = viewOf(() => this.#latest as object) as Value;
    if (removed !== undefined) return;
    const field = missingIn(state, initialState)[0]?.join('.');
    warn?.(
      `A state of '${name}' that an earlier release stored lacks the field '${field}' of initialState, and does not get it. If the field is new, add it with stateVersion and migrate, or switch to defineAgent.`,
    );
  }

  /** An agent changes its state before it saves it. If the save is refused and the handler throws, it restarts. */
  async save(given: Value): Promise<void> {
    const { id, store, onStale } = this.#instance;
    try {
      if (this.#latest !== undefined && given !== this.shown) this.#latest = checkedState(id, given);
      await store.save(storedState(this.#config, (this.#latest as Value) ?? given, this.#removed));
      this.#isLastSaveRefused = false;
    } catch (error) {
      if (isOneOf(error, 'UNSUPPORTED_VALUE', 'PAYLOAD_TOO_LARGE', 'LIMIT_EXCEEDED')) {
        this.#isLastSaveRefused = true;
        ifHandlerThrows(id, () => {
          if (this.#isLastSaveRefused) onStale();
        });
      }
      throw error;
    }
  }
}
