/** Calls one agent, chosen by id or by criteria, or all matching agents, and returns the replies. */

import * as v from 'valibot';
import type { Principal } from '../../base/access/access.ts';
import { callKeyOf, peerKeyOf, runIdOf, startSuffix } from '../../base/access/owned-ids.ts';
import { errorForClient } from '../../base/access/redact.ts';
import { CallTurns, nameOfCall } from '../../base/call-order.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { extraArgument } from '../../base/extra-argument.ts';
import { forClient, sentBy } from '../../base/forwarding.ts';
import { pause, realClock } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { demand } from '../access/guard.ts';
import { argument, criteria, flag, json, milliseconds, oneOf, option, requiredOption, text } from '../field.ts';
import { toJson } from '../json.ts';
import { type Input, needs, type Operation, type OperationContext, operation } from '../operation.ts';
import * as replies from '../replies.ts';
import { askedByRun, askerField } from '../serving/open-runs.ts';
import { stepField, withinStep } from '../serving/open-steps.ts';
import { paint } from '../text.ts';

type CallOptions = NonNullable<Parameters<Mesh['call']>[2]>;
type CallAllOptions = NonNullable<Parameters<Mesh['callAll']>[2]>;
type Criteria = Parameters<Mesh['callAll']>[0];

/** One agent's reply to `--all`, as sent over the control socket. */
type OneOfAll =
  | { readonly agent: string; readonly ok: true; readonly value: Value }
  | { readonly agent: string; readonly ok: false; readonly error: { readonly code: string; readonly message: string } };

const strategies = ['nearestHealthy', 'leastLoaded', 'roundRobin', 'random', 'sameZone'] as const;

const how = {
  strategy: option('--strategy <name>', `how --where chooses: ${strategies.join(', ')}`, oneOf(...strategies)),
  method: option('--method <name>', 'the method to call', text),
  timeoutMs: option(
    '--timeout <ms>',
    "how long to wait for the reply (default: the agent's own timeout, or 60000)",
    milliseconds,
  ),
};

export const call = operation({
  name: 'call',
  help: `
To call a method of the durable agent with the kind 'cart' and the key 'ada':
  quorate call cart/ada '{"item": "tea"}' --method add

--all wakes no agent, and reaches one with a home only if it runs on the node
that you ask. It says on standard error how many it has skipped.`,
  access: 'local',
  summary: 'call an agent and print its reply',
  input: {
    agent: argument('[agent]', 'id of the agent; leave it out with --where', text),
    message: argument('[message]', 'JSON, or plain text', json),
    where: option(
      '--where <terms...>',
      'call the best agent that matches, e.g. --where capabilities=summarise --',
      criteria,
    ),
    all: option('--all', 'with --where: call all matching agents that are awake, and skip sleeping ones', flag),
    ...how,
    idempotencyKey: option('--key <text>', 'idempotency key: a repeat with the same key runs once', text),
    stream: option('--stream', 'print each item of a streamed reply as it comes', flag),
  },
  /** With --where there is no agent to name, so the first word is the message. */
  arrange: ({ agent, message, ...options }) =>
    options['where'] === undefined || message !== undefined
      ? { agent, message, ...options }
      : { message: agent, ...options },
  check({ agent, where, all, strategy, stream, idempotencyKey }) {
    checkTarget({ agent, where });
    if (all && where === undefined) throw refused('--all needs --where to select the agents.');
    if (all && (stream || strategy !== undefined))
      throw refused('--all cannot be combined with --stream or --strategy.');
    if (stream && idempotencyKey !== undefined) {
      throw refused('A streamed reply is not kept, so --key has no effect with --stream. Remove one of them.');
    }
  },
  async *run(mesh, { all, stream, ...asked }, { signal }) {
    const { where, message = null, ...rest } = asked;
    if (all && where !== undefined) {
      yield* callAll(mesh, where, message, { ...rest, signal });
      return;
    }
    if (stream) yield* mesh.stream<Value>(...callOf(asked, { signal }));
    else yield await mesh.call<Value>(...callOf(asked, { signal }));
  },
  text(reply, _reader, { all }) {
    if (!all) return `${inWords(reply)}\n`;
    const one = reply as OneOfAll;
    return `${paint.bold(one.agent)}: ${one.ok ? inWords(one.value) : paint.red(one.error.message)}\n`;
  },
  json: (reply) => [reply],
  outcome: (reply, { all }) => (all && !(reply as OneOfAll).ok ? 'failure' : undefined),
});

const ofOne = {
  agent: option('--agent <id>', 'the id of the agent; leave it out with --where', text),
  where: option('--where <terms...>', 'calls the best agent that matches: {"capabilities": "summarise"}', criteria),
  message: option('--message <value>', 'JSON, or plain text', json),
  noMessage: option('--without-message', 'without a message, the handler gets undefined instead of null', flag),
  extraArgument: option(
    '--extra-argument',
    'the caller has dropped an argument; a kind of defineAgent refuses that',
    flag,
  ),
  ...how,
};

const keyed = requiredOption('--agent <id>', 'the id of the agent: KIND/KEY', text);

/** Criteria may select any agent, except those whose kind keeps the method from the client. */
const calling = {
  ...needs('call', 'agents', 'agent', 'method'),
  confine<Asked extends { readonly where?: Criteria; readonly method?: string }>(
    asked: Asked,
    client: Principal,
  ): Asked {
    const closed = (asked.where && client.closedKinds?.(asked.method ?? '')) ?? [];
    return closed.length === 0 ? asked : { ...asked, where: without('kind', closed, asked.where as Criteria) };
  },
};

function without(field: 'kind' | 'id', values: readonly string[], where: Criteria): Criteria {
  if (Array.isArray(where)) return [...where, [field, values, 'notIn']];
  const { [field]: given = {} } = where as { readonly [Field in typeof field]?: Value };
  const operators = Array.isArray(given)
    ? { in: given }
    : typeof given === 'object' && given !== null
      ? given
      : { eq: given };
  const { notIn = [] } = operators as { readonly notIn?: Value };
  return { ...where, [field]: { ...operators, notIn: [notIn, values].flat() } } as Criteria;
}

/** A registered agent describes its own methods, so criteria must skip it by its id. Call this just before they resolve. */
function onlyOpen<Asked extends { readonly where?: Criteria; readonly method?: string }>(
  { registry }: Mesh,
  asked: Asked,
  client: Principal | undefined,
): Asked {
  const { where, method: part } = asked;
  if (client === undefined || where === undefined) return asked;
  const isClosed = (name: string): boolean => !client.may({ verb: 'call', resource: 'agents', name, part });
  const closed = registry
    .query(where as Parameters<typeof registry.query>[0])
    .flatMap(({ id }) => (isClosed(id) ? id : []));
  return closed.length === 0 ? asked : { ...asked, where: without('id', closed, where) };
}

/** These operations call agents for programs. Unlike the command, each has replies of only one shape. */
export const calls: readonly Operation[] = [
  operation({
    name: 'agents call',
    access: calling,
    acrossLinks: ['agent', 'method', 'message', 'noMessage', 'key', 'after', 'timeoutMs'],
    reply: replies.result,
    summary: 'call an agent and return its reply',
    input: {
      ...ofOne,
      key: option(
        '--key <text>',
        'idempotency key: an action runs once for each user and key; other methods ignore it',
        text,
      ),
      again: option(
        '--again',
        'marks a retry, which is accepted only if the method is durable or in retryQueries',
        flag,
      ),
      after: option(
        '--after <call>',
        "'METHOD KEY' of an unanswered call that this one follows; refused if this node has not taken that call",
        text,
      ),
      inStep: stepField,
      askedBy: askerField,
    },
    check(asked) {
      checkTarget(asked);
      if (asked.again && asked.key === undefined) throw refused('--again needs the --key of the first attempt.');
      if (asked.after !== undefined && (asked.key === undefined || asked.agent === undefined))
        throw refused('--after needs --key and --agent.');
    },
    async run(mesh, { key, again, after, inStep, askedBy, ...asked }, context) {
      const [target, message, plain] = callOf(onlyOpen(mesh, asked, context.client), context);
      const options = { ...plain, ...keyOption(asked, key, context.client), ...linkOptions(asked, context) };
      if (again) await untilHosted(mesh, asked, context.signal);
      // Only now may this node know which methods the kind opens.
      if (again && context.client) demand(context.client, calling.needs(asked)[0]);
      const ofKind = messagingOf(mesh, asked);
      const callNow = (): Promise<Value> =>
        again ? callAgain(ofKind, target, message, options) : (ofKind ?? mesh).call(target, message, options);
      const scoped = (name: string): string => callKeyOf(context.client?.subject, `${asked.agent}\t${name}`);
      const call = (): Promise<Value> =>
        key === undefined
          ? callNow()
          : turnsOf(mesh).take(scoped(nameOfCall(asked.method, key)), after && scoped(after), callNow);
      const send = askedBy === undefined ? call : () => askedByRun(askedBy, context.client, call);
      const request = { inStep, timeoutMs: asked.timeoutMs, isLinked: ofKind?.isLinked };
      const sending = inStep === undefined ? send() : withinStep(mesh, request, context, send);
      return { result: await sending };
    },
  }),
  operation({
    name: 'agents attach',
    access: calling,
    reply: v.object({ id: v.string() }),
    isReading: true,
    summary: 'return the run id of a durable call, without checking that the run exists',
    input: {
      agent: keyed,
      method: requiredOption('--method <name>', 'the action', text),
      key: requiredOption('--key <text>', 'the idempotency key of the call', text),
    },
    async run({ agents }, { agent, method, key: given }, { client }) {
      const key = callKeyOf(client?.subject, given);
      return { id: agents.messagingFor(agent)?.runIdOf?.(method, key) ?? runIdOf(agent, method, key) };
    },
  }),
  operation({
    name: 'agents watch',
    access: needs('read', 'agents', 'agent'),
    acrossLinks: ['agent'],
    reply: v.object({ state: replies.value }),
    isReading: true,
    isEndless: true,
    summary: "read an agent's published state, and then each change",
    input: { agent: keyed },
    async *run({ agents }, { agent }, { signal }) {
      for await (const state of agents.watch(agent, { signal })) yield { state };
    },
  }),
  operation({
    name: 'agents stream',
    access: calling,
    reply: replies.value,
    summary: 'call an agent, and return each item of its streamed reply',
    input: ofOne,
    check: checkTarget,
    async *run(mesh, asked, context) {
      yield* (messagingOf(mesh, asked) ?? mesh).stream(...callOf(onlyOpen(mesh, asked, context.client), context));
    },
  }),
  operation({
    name: 'agents call-all',
    access: calling,
    reply: replies.answer,
    summary: 'call all matching agents that are awake, and return each reply as it comes',
    input: {
      where: requiredOption('--where <terms...>', 'criteria, such as {"capabilities": "summarise"}', criteria),
      message: ofOne.message,
      method: how.method,
      timeoutMs: how.timeoutMs,
    },
    async *run(mesh, asked, { signal, client }) {
      const { where, message = null, ...options } = onlyOpen(mesh, asked, client);
      yield* callAll(mesh, where, message, { ...options, signal, subject: client?.subject });
    },
  }),
];

const turns = new WeakMap<Mesh['access'], CallTurns>();
const turnsOf = ({ access }: Mesh): CallTurns => turns.getOrInsertComputed(access, () => new CallTurns());

function checkTarget({ agent, where }: { readonly agent?: unknown; readonly where?: unknown }): void {
  if (agent === undefined && where === undefined) throw refused('Which agent? Give its id, or --where terms.');
  if (agent !== undefined && where !== undefined) throw refused('Name an agent or use --where, not both.');
}

/** Returns the arguments of `mesh.call` and `mesh.stream`. */
function callOf(
  asked: Input<typeof ofOne>,
  { signal, client }: Pick<OperationContext, 'signal' | 'client'>,
): [target: string, message: Value, options: CallOptions] {
  const {
    agent,
    where,
    extraArgument: _,
    noMessage,
    message = noMessage ? undefined : null,
    strategy,
    ...rest
  } = asked;
  return [
    (agent ?? where) as string,
    message,
    { ...rest, ...(strategy && { resolve: { strategy } }), signal, subject: client?.subject },
  ];
}

function keyOption(
  { agent }: Input<typeof ofOne>,
  key: string | undefined,
  client: Principal | undefined,
): CallOptions {
  if (key === undefined) return {};
  const { peer, subject } = client ?? {};
  if (peer !== undefined) return { idempotencyKey: peerKeyOf(peer, key) };
  return agent?.includes('/') === false ? {} : { idempotencyKey: callKeyOf(subject, key) };
}

/** This side may lack the definition of a peer's kind. So the peer checks each method that the grant does not name. */
function linkOptions({ agent, method }: Input<typeof ofOne>, { client, dependent }: OperationContext): object {
  const isNamed = client?.may({ verb: 'call', resource: 'agents', name: agent, part: method, mustBeNamed: true });
  return { [forClient]: isNamed === false, [sentBy]: dependent };
}

function messagingOf({ agents }: Mesh, { agent, method = '', extraArgument: hasExtra }: Input<typeof ofOne>) {
  const ofKind = agent === undefined ? undefined : agents.messagingFor(agent);
  if (hasExtra && ofKind?.isDefined) throw extraArgument(method);
  return ofKind;
}

const hostWaitMs = 30_000;
const lookAgainMs = 100;

/** After a node's restart, a caller may be back before the process that serves its kind. */
async function untilHosted(mesh: Mesh, asked: Input<typeof ofOne>, signal: AbortSignal): Promise<void> {
  const { agent = '', timeoutMs = hostWaitMs } = asked;
  const end = realClock.now() + timeoutMs;
  while (agent.includes('/') && realClock.now() < end && !(messagingOf(mesh, asked) ?? mesh.registry.lookup(agent)))
    await pause(realClock, lookAgainMs, signal);
}

/** Only an action can be started, so a start shows that the call may be repeated. */
async function callAgain(
  ofKind: ReturnType<typeof messagingOf>,
  ...[agent, message, options]: ReturnType<typeof callOf>
): Promise<Value> {
  const { method = '' } = options;
  if (ofKind?.isRepeatable?.(method)) return ofKind.call(agent, message, options);
  if (ofKind?.mayBeDurable !== true) throw notRepeated();
  try {
    if (!method.endsWith(startSuffix)) await ofKind.call(agent, message, { ...options, method: method + startSuffix });
    return await ofKind.call(agent, message, options);
  } catch (error) {
    // The first attempt may have run, even though this one has not.
    throw isQuorateError(error, 'REJECTED') || isQuorateError(error, 'NOT_DELIVERED') ? notRepeated(error) : error;
  }
}

function notRepeated(cause?: unknown): QuorateError {
  const why = 'The call may have run, and no action has taken its repeat. Find out before you call again.';
  return new QuorateError('UNKNOWN_OUTCOME', why, { reason: 'connection-lost' }, { cause });
}

const inWords = (reply: Value): string => (typeof reply === 'string' ? reply : toJson(reply, 2));

async function* callAll(
  mesh: Mesh,
  where: Criteria,
  message: Value,
  options: CallAllOptions,
): AsyncGenerator<OneOfAll, void> {
  const answers = mesh.callAll(where, message, options);
  if (answers.agents.length === 0) {
    const why = 'No agent matches among the awake ones that this node knows. Sleeping agents are not called.';
    throw new QuorateError('NO_MATCH', why, { criteria: where });
  }
  for await (const answer of answers) {
    const { agent } = answer;
    if (answer.ok) yield { agent, ok: true, value: answer.value };
    else {
      const isForClient = options.subject !== undefined;
      if (isForClient) mesh.access.gate.logHidden(answer.error);
      const { message: text } = isForClient ? errorForClient(answer.error) : answer.error;
      yield { agent, ok: false, error: { code: answer.error.code, message: text } };
    }
  }
}

const refused = (why: string): QuorateError => new QuorateError('INVALID_ARGUMENT', why);
