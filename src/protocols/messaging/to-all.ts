/** Sends one message to many agents, as a call or a cast to each, with bounded concurrency. */

import { copyPayload } from '../../base/encoding/payload-copy.ts';
import type { QuorateError } from '../../base/errors.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { QueryOptions, ResolveOptions } from '../../crdt/registry/queries.ts';
import type { CallAllOptions, CallOptions, CastAllOptions } from './call-options.ts';
import type { Answer, Answers, CastResult, Messaging, Unanswered } from './messaging.ts';
import { checkMessageOptions, copyOptions } from './outgoing.ts';

const defaultConcurrency = 100;

/** The part of a registry that finds agents by criteria. */
export interface AgentFinder {
  query(criteria: Criteria, options?: Pick<QueryOptions, 'scope'>): readonly { readonly id: AgentId }[];
  resolve(criteria: Criteria, options?: ResolveOptions): { readonly id: AgentId } | undefined;
}

type Target = readonly AgentId[] | Criteria;
type Send<Reply> = (agent: AgentId, message: unknown, options: CallOptions) => Promise<Reply>;

export function callAll<Reply>(
  messaging: Messaging,
  registry: AgentFinder,
  target: Target,
  message: unknown,
  options: CallAllOptions = {},
): Answers<Reply> {
  checkMessageOptions('callAll', options);
  return toAll<Reply>((...call) => messaging.call<Reply>(...call), registry, target, message, options);
}

export async function castAll(
  messaging: Messaging,
  registry: AgentFinder,
  target: Target,
  message: unknown,
  options: CastAllOptions = {},
): Promise<CastResult> {
  checkMessageOptions('castAll', options);
  const sent: AgentId[] = [];
  const failed: Unanswered[] = [];
  for await (const answer of toAll((...cast) => messaging.cast(...cast), registry, target, message, options)) {
    if (answer.ok) sent.push(answer.agent);
    else failed.push(answer);
  }
  return { sent, failed };
}

function toAll<Reply>(
  send: Send<Reply>,
  registry: AgentFinder,
  target: Target,
  message: unknown,
  given: CallAllOptions,
): Answers<Reply> {
  const { limit, concurrency = defaultConcurrency, resolve, signal, ...options } = copyOptions(given);
  const agents = isList(target) ? [...new Set(target)].slice(0, limit) : matching(registry, target, limit, resolve);
  // Copy the message, so that agents that are called later receive the same value.
  const copy = copyPayload(message);
  return {
    agents,
    [Symbol.asyncIterator]() {
      const left = new AbortController();
      const either = firstOf(left.signal, signal);
      const askOne = (agent: AgentId) => ask(send, agent, copy, { ...options, signal: either });
      const answers = asTheyCome(agents, concurrency, askOne);
      return {
        next: () => answers.next(),
        return() {
          left.abort();
          return answers.return();
        },
      };
    },
  };
}

/** Distinguishes a list of ids from criteria. An empty array means no agents, not criteria that match all. */
const isList = (target: Target): target is readonly AgentId[] =>
  Array.isArray(target) && target.every((id) => typeof id === 'string');

function matching(
  registry: AgentFinder,
  criteria: Criteria,
  limit: number | undefined,
  { exclude = [], scope = 'cluster', ...how }: ResolveOptions = {},
): AgentId[] {
  if (limit === undefined) {
    const left = new Set(exclude);
    return registry.query(criteria, { scope }).flatMap(({ id }) => (left.has(id) ? [] : [id]));
  }
  const chosen: AgentId[] = [];
  while (chosen.length < limit) {
    const next = registry.resolve(criteria, { ...how, scope, exclude: [...exclude, ...chosen] });
    if (next === undefined) break;
    chosen.push(next.id);
  }
  return chosen;
}

async function ask<Reply>(
  send: Send<Reply>,
  agent: AgentId,
  message: unknown,
  options: CallOptions,
): Promise<Answer<Reply>> {
  let by = agent;
  const onAnswered: CallOptions['onAnswered'] = (answered) => {
    by = answered.agent;
  };
  try {
    const value = await send(agent, message, { ...options, onAnswered });
    return { ok: true, agent, value, ...(by === agent ? {} : { fallback: by }) };
  } catch (error) {
    return { ok: false, agent, error: error as QuorateError };
  }
}

/** Yields results in order of arrival. At most `most` are pending or unread, which bounds memory for a slow reader. */
async function* asTheyCome<Result>(
  agents: readonly AgentId[],
  most: number,
  askOne: (agent: AgentId) => Promise<Result>,
): AsyncGenerator<Result, void> {
  const unread: Result[] = [];
  let wake = (): void => undefined;
  let asked = 0;
  for (let read = 0; read < agents.length; read++) {
    while (asked < agents.length && asked - read < most) {
      void askOne(agents[asked++] as AgentId).then((result) => {
        unread.push(result);
        wake();
      });
    }
    if (unread.length === 0) {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
    yield unread.shift() as Result;
  }
}
