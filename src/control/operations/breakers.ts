/** How clients define and use circuit breakers. A breaker stops the calls of everyone on its node, so it needs `manage`. */

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { fillNotesOf } from '../../base/reporting/fill-notes.ts';
import type { Mesh } from '../../node/mesh.ts';
import { Declarations } from '../declarations.ts';
import { argument, names, numberFrom, oneOf, option, text, wholeFrom } from '../field.ts';
import { allNames, given, type Input, needs, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';

type Infrastructure = Mesh['infrastructure'];
type Breaker = ReturnType<Infrastructure['circuitBreaker']>;

/** With longer ones, a query that has all of `target` would not fit into the head of a request. */
const label: typeof text = {
  ...text,
  schema: v.pipe(v.string('must be text'), v.maxLength(256, 'must have 256 characters at most')),
};
const agent = argument('<agent>', 'the id of the agent, or a name for other work', text);
const method = option('--method <name>', 'only calls of this method', label);
const target = {
  agent: option('--agent <id>', agent.help, text),
  kind: option('--kind <kind>', 'each agent of this kind', label),
  capability: option('--capability <name>', 'each agent with this capability', label),
  method,
};
const time = numberFrom(0);
const definition = {
  ...target,
  failureThreshold: option('--failures <n>', 'how many failures within the window open it (default 5)', wholeFrom(1)),
  failureRatio: option('--ratio <share>', 'the share of calls that must have failed (default 0.5)', numberFrom(0)),
  windowMs: option('--window <ms>', 'how long a call is counted (default 10000)', time),
  recoveryTimeMs: option('--recovery <ms>', 'how long it stays open before a probe (default 30000)', time),
  maxRecoveryTimeMs: option('--max-recovery <ms>', 'failed probes double that time, up to this', time),
  slowCallMs: option('--slow <ms>', 'calls that take longer count as failures', time),
  fallbackAgents: option('--fallbacks <ids>', 'the agents to try while it is open', names),
};

interface OfNode {
  readonly declared: Declarations<Input<typeof definition>, Breaker>;
  /** The work that has passed a breaker and has not ended. */
  readonly calls: Map<string, ReturnType<Breaker['begin']>>;
}

const byNode = new WeakMap<Infrastructure, OfNode>();
const keyOf = (of: Input<typeof target>): string => JSON.stringify([of.agent, of.kind, of.capability, of.method]);

function ofNode(mesh: Mesh): OfNode {
  const { infrastructure } = mesh;
  return byNode.getOrInsertComputed(infrastructure, () => ({
    calls: new Map(),
    declared: new Declarations({
      plural: 'breakers',
      fillNotes: fillNotesOf(mesh),
      outlivesClients: false,
      define({ agent: id, kind, capability: capabilities, ...options }) {
        const before = infrastructure.status().breakers;
        const thing = infrastructure.circuitBreaker({ ...options, agent: id ?? given({ kind, capabilities }) });
        return { thing, isNew: before.every((one) => one.id !== thing.id) };
      },
    }),
  }));
}

function breakerOf(mesh: Mesh, wanted: Input<typeof target>): Breaker {
  const found = ofNode(mesh).declared.get(keyOf(wanted));
  if (found !== undefined) return found;
  throw new QuorateError('NOT_FOUND', 'No client defines that breaker on this node. Keep breakers/define open.');
}

function check({ agent: id, kind, capability }: Input<typeof target>): void {
  if ((id === undefined) !== ((kind ?? capability) === undefined)) return;
  throw new QuorateError('INVALID_ARGUMENT', 'A breaker needs either an agent, or a kind or capability.');
}

const repeatable = <Given>(input: Given): Given => input;

export const breakers: readonly Operation[] = [
  operation({
    name: 'breakers define',
    access: {
      help: '`manage` on `agents` for `agent` and `fallbackAgents`, or for all names with `kind` or `capability`',
      needs: ({ agent: id = allNames, fallbackAgents = [] }) =>
        needs('manage', 'agents', 'ids').needs({ ids: [id, ...fallbackAgents] }),
    },
    reply: v.object({ id: replies.text }),
    summary: "protect this node's calls while the request is open; of several for one breaker, the newest counts",
    input: definition,
    isEndless: true,
    check: (terms) => check(terms),
    repeatable,
    async *run(mesh, terms, { signal }) {
      for await (const { id } of ofNode(mesh).declared.hold(keyOf(terms), terms, signal)) yield { id };
    },
  }),
  operation({
    name: 'breakers status',
    access: needs('read', 'agents', 'agent'),
    reply: replies.list(
      v.object({
        agent: replies.text,
        state: v.picklist(['closed', 'open', 'halfOpen']),
        failures: replies.whole,
        successes: replies.whole,
        retryAfterMs: v.optional(v.number()),
      }),
    ),
    isReading: true,
    summary: 'read the state of each agent behind a breaker that a client defines',
    input: target,
    check,
    run: async (mesh, wanted) =>
      breakerOf(mesh, wanted)
        .status()
        .agents.map(({ agent: id, state, failures, successes, retryAfterMs }) => {
          return { agent: id, state, failures, successes, retryAfterMs };
        }),
  }),
  operation({
    name: 'breakers begin',
    access: needs('manage', 'agents', 'agent'),
    reply: v.object({ call: replies.text }),
    summary: 'pass a breaker with work of your own; it counts only if it ends while this request is open',
    input: { agent, method },
    isEndless: true,
    repeatable,
    async *run(mesh, wanted, { signal }) {
      using passed = breakerOf(mesh, wanted).begin();
      const [{ calls }, call] = [ofNode(mesh), randomUUID()];
      calls.set(`${call} ${wanted.agent}`, passed);
      try {
        yield { call };
        if (!signal.aborted) await once(signal, 'abort');
      } finally {
        calls.delete(`${call} ${wanted.agent}`);
      }
    },
  }),
  operation({
    name: 'breakers end',
    access: needs('manage', 'agents', 'agent'),
    reply: replies.nothing,
    summary: 'report the outcome of work that has passed a breaker; only the first report counts',
    input: {
      agent,
      call: argument('<call>', 'from the reply of breakers/begin', text),
      verdict: argument('<verdict>', 'how the work has ended', oneOf('success', 'failure')),
    },
    repeatable,
    run: async (mesh, { agent: id, call, verdict }) => ofNode(mesh).calls.get(`${call} ${id}`)?.end(verdict),
  }),
];
