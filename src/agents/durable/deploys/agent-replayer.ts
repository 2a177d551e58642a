/**
 * Tries durable calls dry against the kinds that this process defines. Each gets a dummy of its agent: an instance
 * that is made from the stored state, holds nothing, is not registered, and whose changes, alarms and streams go nowhere.
 */

import { whenSettled } from '../../../base/catching.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import type { OpenInClient } from '../../../base/forwarding.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { Deadline, firstOf, untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { DurableHandler } from '../../../protocols/messaging/methods.ts';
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
import type { AgentFeatures } from '../../shared/kinds/context.ts';
import { admit, checkInput } from '../calls/admission.ts';
import { admitQuestion } from '../calls/answers.ts';
import { AwakeAgent, type NodeMembers } from '../calls/awake-agent.ts';
import { changesIn, newDraft } from '../calls/drafts.ts';
import type { Definition } from '../definition/definition.ts';
import { drafts, Memory } from '../memory/memory.ts';
import { ReadOnlyRecord } from './read-only-record.ts';

export interface AgentReplayerParts extends Pick<NodeMembers, 'agents'> {
  readonly store: Store;
  readonly verbs: Verbs;
  readonly features: AgentFeatures;
}

const noAlarms: AgentAlarms = { set: async () => undefined, delete: async () => false, list: async () => [] };

export class AgentReplayer implements Replayer {
  /** The definitions of this process, by name. */
  readonly kinds: Map<string, Definition> = new Map();
  readonly #parts: AgentReplayerParts;

  constructor(parts: AgentReplayerParts) {
    this.#parts = parts;
  }

  defines({ agent }: RunToReplay): boolean {
    return agent !== undefined && this.kinds.has(kindOfId(agent));
  }

  isForwarded({ agent = '' }: RunToReplay): boolean {
    return this.kinds.get(kindOfId(agent))?.watchClients !== undefined;
  }

  patchesOf({ agent = '' }: RunToReplay): PatchList {
    return this.kinds.get(kindOfId(agent))?.patches;
  }

  /** Resolves with the reason why this code cannot open the stored state of an agent, if there is one. */
  async problemOfState(id: AgentId, reader: StateReader, openInClient?: OpenInClient): Promise<string | undefined> {
    const definition = this.kinds.get(kindOfId(id)) as Definition;
    const store = readingStore(this.#parts.store, reader);
    const record = await ReadOnlyRecord.read(store, id, definition.name);
    try {
      const { state } = new Memory({ kind: definition, record }, record.open()[1]);
      if (definition.watchClients !== undefined) await openInClient?.(definition.name, id, state);
      return undefined;
    } catch (error) {
      return cannotWake(id, error);
    }
  }

  /** With `delayed`, the run is a message with this input, and has no journal yet. */
  async replay(run: RunToReplay, options: DryRunOptions, delayed?: { readonly input: unknown }): Promise<Replayed> {
    const id = run.agent as AgentId;
    const definition = this.kinds.get(kindOfId(id));
    if (definition === undefined) return { problem: cannotWake(id, 'This process no longer defines its kind.') };
    const { name, patches, startTimeoutMs, stopTimeoutMs } = definition;
    const store = readingStore(this.#parts.store, options.reader);
    const record = await ReadOnlyRecord.read(store, id, name);
    const over = new AbortController();
    let handler: DurableHandler | undefined;
    try {
      let awake: AwakeAgent;
      try {
        using late = new Deadline(store.clock, startTimeoutMs, () => new Error('Its local does not return.'));
        awake = await untilAborted(this.#wake(definition, record, over.signal), firstOf(late.signal, options.signal));
        handler = awake.handler();
      } catch (error) {
        options.signal.throwIfAborted();
        return { problem: cannotWake(id, error) };
      }
      const method = run.workflow.slice(name.length + 1);
      const code = awake.codeOf(method);
      const { round } = run;
      if (code === undefined && round === undefined)
        return { problem: problemIn(run, { differs: { call: 0, was: method } }) };
      const receiver = { definition, agent: id, method };
      if (delayed !== undefined) {
        const { misfit } = await checkInput(receiver, delayed.input);
        return { problem: misfit && problemIn(run, { differs: { call: 0, was: '', misfit } }) };
      }
      // The calls that are queued before this one will have changed the state, so only a message's input can be tried.
      if (!run.hasBegun && !run.isMessage) return {};
      let execution: Execution | undefined;
      const draft = newDraft(awake.memory, () => execution);
      const context = drafts.run(draft, () => new OwnContext());
      const call = async (flow: never, stored: never, self: Execution): Promise<unknown> => {
        execution = self;
        if (round !== undefined) {
          const asked = { ...receiver, awake, round, draft, execution };
          const answer = await admitQuestion(asked, flow);
          return run.hasBegun ? answer(stored) : undefined;
        }
        const input = run.isMessage ? await admit(receiver, self, flow, stored) : stored;
        // Code in a client checks its input itself.
        return run.hasBegun || this.isForwarded(run) ? code?.(flow, input) : undefined;
      };
      const versioned = { ...run, version: run.version || definition.stateVersion };
      const dry = { code: call as never, verbs: this.#parts.verbs, patches, context };
      const replayed = await dryRun(store, versioned, dry, options);
      if (!run.hasBegun && replayed.differs === undefined) return {};
      return options.isFinished ? { ...replayed, changes: changesIn(draft) } : replayed;
    } finally {
      over.abort(new QuorateError('STOPPED', 'The dry run is over.'));
      record.lose('released');
      const disposing = (async () => handler?.[Symbol.asyncDispose]?.())();
      await within(store.clock, stopTimeoutMs, whenSettled(disposing));
    }
  }

  async #wake(definition: Definition, record: ReadOnlyRecord, signal: AbortSignal): Promise<AwakeAgent> {
    const { features, agents, verbs } = this.#parts;
    const [input, stored] = record.open();
    const memory = new Memory({ kind: definition, record }, stored);
    const keepAwake = (work: PromiseLike<unknown>): void => void whenSettled(work);
    const owner = { id: record.id, token: record.token, signal, keepAwake };
    const members = { ...features.membersOf(owner), alarms: noAlarms };
    return AwakeAgent.wake({ ...owner, ...members, definition, memory, input, agents, verbs: verbs.ofActions });
  }
}

const cannotWake = (id: AgentId, error: unknown): string => `Agent '${id}' cannot wake: ${messageOf(error)}`;
