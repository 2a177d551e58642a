/**
 * Tries durable calls dry against the kinds that this process defines. Each gets a dummy of its agent: an instance
 * that is made from the stored state, holds nothing, is not registered, and whose saves, alarms and streams go nowhere.
 */

import { whenSettled } from '../../../base/catching.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import { forwarded, type OpenInClient } from '../../../base/forwarding.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { Deadline, firstOf, untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { AgentHandler } from '../../../protocols/messaging/messaging.ts';
import { durableCodeOf, findMethod, hasDurableMethods } from '../../../protocols/messaging/methods.ts';
import type { StateReader, Store } from '../../../protocols/store/store.ts';
import type { Verbs } from '../../../work/workflows/flow/verb.ts';
import type { PatchList } from '../../../work/workflows/patches.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import {
  type DryRunOptions,
  dryRun,
  problemIn,
  type Replayed,
  type Replayer,
  type RunToReplay,
  readingStore,
} from '../../../work/workflows/worker/dry-run.ts';
import type { AgentAlarms } from '../../api/alarms.ts';
import type { AgentContext } from '../../api/factory.ts';
import { drafts, Memory } from '../../shared/instance/memory.ts';
import type { AgentFeatures, PlainContext } from '../../shared/kinds/context.ts';
import type { KindConfig } from '../../shared/kinds/kind-options.ts';
import { admit, checkInput } from '../calls/admission.ts';
import { admitQuestion } from '../calls/answers.ts';
import { changesIn, newDraft } from '../calls/drafts.ts';
import { ReadOnlyRecord } from './read-only-record.ts';

/** A kind as its author has defined it. */
export interface KindCode {
  readonly config: KindConfig;
  readonly factory: (context: AgentContext) => AgentHandler | Promise<AgentHandler>;
}

const noAlarms: AgentAlarms = { set: async () => undefined, delete: async () => false, list: async () => [] };
const nothing = (): void => undefined;

export class AgentReplayer implements Replayer {
  /** The kinds whose agents can sleep, by name. */
  readonly kinds = new Map<string, KindCode>();
  readonly #store: Store;
  readonly #verbs: Verbs;
  readonly #features: AgentFeatures;

  constructor(store: Store, verbs: Verbs, features: AgentFeatures) {
    this.#store = store;
    this.#verbs = verbs;
    this.#features = features;
  }

  defines({ agent }: RunToReplay): boolean {
    return agent !== undefined && this.kinds.has(kindOfId(agent));
  }

  isForwarded({ agent = '' }: RunToReplay): boolean {
    return forwarded in (this.kinds.get(kindOfId(agent))?.factory ?? {});
  }

  patchesOf({ agent = '' }: RunToReplay): PatchList {
    return this.kinds.get(kindOfId(agent))?.config.patches;
  }

  /** Resolves with the reason why this code cannot open the stored state of an agent, if there is one. */
  async problemOfState(id: AgentId, reader: StateReader, openInClient?: OpenInClient): Promise<string | undefined> {
    const { config, factory } = this.kinds.get(kindOfId(id)) as KindCode;
    const store = readingStore(this.#store, reader);
    const record = await ReadOnlyRecord.read(store, id, config.name);
    try {
      const state = new Memory(id, config, record).open(record.open()[1]);
      if (forwarded in factory) await openInClient?.(config.name, id, state);
      return undefined;
    } catch (error) {
      return cannotWake(id, error);
    }
  }

  /** With `delayed`, the run is a message with this input, and has no journal yet. */
  async replay(run: RunToReplay, options: DryRunOptions, delayed?: { readonly input: unknown }): Promise<Replayed> {
    const id = run.agent as AgentId;
    const kind = this.kinds.get(kindOfId(id));
    if (kind === undefined) return { problem: cannotWake(id, 'This process no longer defines its kind.') };
    const { name, patches, startTimeoutMs, stopTimeoutMs } = kind.config;
    const store = readingStore(this.#store, options.reader);
    const record = await ReadOnlyRecord.read(store, id, name);
    const memory = new Memory(id, kind.config, record);
    const over = new AbortController();
    let handler: AgentHandler | undefined;
    try {
      try {
        using late = new Deadline(store.clock, startTimeoutMs, () => new Error('Its factory does not return.'));
        handler = await untilAborted(
          this.#make(kind, memory, record, over.signal),
          firstOf(late.signal, options.signal),
        );
      } catch (error) {
        options.signal.throwIfAborted();
        return { problem: cannotWake(id, error) };
      }
      const method = run.workflow.slice(name.length + 1);
      const code = durableCodeOf(findMethod(handler, method));
      const { round } = run;
      if (code === undefined && round === undefined)
        return { problem: problemIn(run, { differs: { call: 0, was: method } }) };
      const receiver = { config: kind.config, agent: id, method };
      if (delayed !== undefined) {
        const { misfit } = await checkInput(receiver, delayed.input);
        return { problem: misfit && problemIn(run, { differs: { call: 0, was: '', misfit } }) };
      }
      // The calls that are queued before this one will have changed the state, so only a message's input can be tried.
      if (!run.hasBegun && !run.isMessage) return {};
      let execution: Execution | undefined;
      const draft = newDraft(memory, () => execution);
      const context = drafts.run(draft, () => new OwnContext());
      const call = async (flow: never, stored: never, self: Execution): Promise<unknown> => {
        execution = self;
        if (round !== undefined) {
          const asked = { ...receiver, handler: handler as AgentHandler, round, draft, execution };
          const answer = await admitQuestion(asked, flow);
          return run.hasBegun ? answer(stored) : undefined;
        }
        const input = run.isMessage ? await admit(receiver, self, flow, stored) : stored;
        // Code in a client checks its input itself.
        return run.hasBegun || this.isForwarded(run) ? code?.call(handler, flow, input) : undefined;
      };
      const versioned = { ...run, version: run.version || kind.config.stateVersion };
      const dry = { code: call as never, verbs: this.#verbs, patches, context };
      const replayed = await dryRun(store, versioned, dry, options);
      if (!run.hasBegun && replayed.differs === undefined) return {};
      return options.isFinished ? { ...replayed, changes: changesIn(draft) } : replayed;
    } finally {
      over.abort(new QuorateError('STOPPED', 'The dry run is over.'));
      record.lose('released');
      const disposing = (async () => (handler as Partial<AsyncDisposable> | undefined)?.[Symbol.asyncDispose]?.())();
      await within(store.clock, stopTimeoutMs, whenSettled(disposing));
    }
  }

  async #make({ config, factory }: KindCode, memory: Memory, record: ReadOnlyRecord, signal: AbortSignal) {
    const [input, stored] = record.open();
    const plain: PlainContext = {
      id: record.id,
      kind: config.name,
      input,
      state: memory.open(stored),
      lists: memory.lists,
      token: record.token,
      signal,
      done: nothing,
      fail: nothing,
      save: (state: Value) => memory.save(state),
      keepAwake: (work) => void whenSettled(work),
      startChild: () => Promise.reject(new QuorateError('NOT_PERMITTED', 'An agent with idleMs has no children.')),
    };
    const handler = await factory({ ...plain, ...this.#features.membersOf(plain), alarms: noAlarms });
    if (hasDurableMethods(handler)) memory.seal();
    return handler;
  }
}

const cannotWake = (id: AgentId, error: unknown): string => `Agent '${id}' cannot wake: ${messageOf(error)}`;
