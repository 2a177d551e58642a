/**
 * Teams: agents that are found or started for a purpose, and answer together.
 *
 * Intuition: a team is itself an agent. It runs on the node that created it, under a lease of the validators, so that
 * its name is unique. The agents started for it are its children: the mesh keeps them running, and ends them with it.
 * Durable members need no keeping, because each question wakes them.
 */
import * as v from 'valibot';
import { checked, checkOptions, functionOf, numberFrom, oneOf, text, wholeFrom } from '../../base/checks/arguments.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Criteria } from '../../crdt/registry/criteria.ts';
import type { Infrastructure } from '../../protocols/infrastructure/infrastructure.ts';
import type { RateLimiter } from '../../protocols/infrastructure/limiter/limiter.ts';
import { firstGood, type JointAnswer } from '../../protocols/messaging/answers.ts';
import type { Answers, CallContext, Messaging } from '../../protocols/messaging/messaging.ts';
import { copyOptions } from '../../protocols/messaging/outgoing.ts';
import type { Registry } from '../../protocols/registry/registry.ts';
import type { Agents } from '../api/agents.ts';
import type { AgentContext } from '../api/factory.ts';
import type { AskAllOptions, Team, TeamOptions, TeamRole } from '../api/team.ts';
import type { AgentSearch } from '../durable/search/agent-search.ts';
import type { SleepingKinds } from '../durable/sleep/kinds.ts';

export interface TeamTools {
  readonly self: NodeId;
  readonly agents: Pick<Agents, 'define' | 'list' | 'start' | 'stop'>;
  readonly search: Pick<AgentSearch, 'wakeable'>;
  readonly kinds: Pick<SleepingKinds, 'has' | 'mayWake'>;
  readonly startHere: Agents['start'];
  readonly registry: Pick<Registry, 'lookup' | 'query' | 'resolve'>;
  readonly messaging: Pick<Messaging, 'callAll'>;
  readonly infrastructure: Pick<Infrastructure, 'circuitBreaker' | 'rateLimiter'>;
}

const role = v.pipe(
  v.strictObject({
    count: v.optional(wholeFrom(1, 1_000), 1),
    find: v.optional(v.custom<Criteria>((given) => typeof given === 'object' && given !== null, 'must be criteria')),
    kind: v.optional(text(128)),
  }),
  v.check(({ find, kind }) => find !== undefined || kind !== undefined, 'needs `find`, `kind` or both'),
);
const schema = v.strictObject({
  name: text(64),
  roles: v.record(text(128), role),
  answer: v.optional(functionOf<NonNullable<TeamOptions['answer']>>(), () => firstGood),
  breaker: v.optional(
    v.custom<NonNullable<TeamOptions['breaker']>>((given) => typeof given === 'object'),
    {},
  ),
  requestsPerSecond: v.optional(numberFrom(1e-6, 1e9)),
});
type TeamConfig = ReturnType<typeof checkOptions<(typeof schema)['entries']>>;

/** How long a team may take until all its members run. Milliseconds. */
const assemblyMs = 120_000;

export async function makeTeam<Reply>(
  tools: TeamTools,
  name: string,
  options: TeamOptions<Reply>,
): Promise<Team<Reply>> {
  const config = checkOptions('team', schema, { ...options, name });
  const id = `team/${name}`;
  const members = new Members(tools, config);
  const { answer } = config as unknown as Required<TeamOptions<Reply>>;
  const askArguments = v.object({ role: v.optional(oneOf(...Object.keys(config.roles))) });
  let limiter: RateLimiter | undefined;
  const askAll = async (message: unknown, given: AskAllOptions = {}): Promise<Answers<Reply>> => {
    const { role, ...asked } = copyOptions(given);
    checked(askArguments, { role });
    const copy = copyPayload(message); // The caller may change the message meanwhile.
    const agents = Object.entries(await members.all()).flatMap(([each, ids]) => ((role ?? each) === each ? ids : []));
    await limiter?.acquire(asked.signal && { signal: asked.signal });
    return tools.messaging.callAll<Reply>(agents, copy, { method: 'ask', ...asked });
  };
  const ask = async (message: unknown, asked?: AskAllOptions): Promise<JointAnswer<Reply>> =>
    answer(await askAll(message, asked));

  // Each node defines its own kind, so that the team runs on the node that created it.
  const kind = tools.agents.define(
    `${id}@${tools.self}`,
    async (context: AgentContext) => {
      await members.assemble(context.startChild);
      return {
        ask: (message: Value, { signal, subject }: CallContext) => ask(message, { signal, subject }),
        members: () => members.all(),
      };
    },
    { restart: 'temporary', consistency: 'strong', startTimeoutMs: assemblyMs, description: `The team ${name}` },
  );
  const dissolve = async (): Promise<void> => {
    try {
      // Another node may have a team of that name.
      if (tools.agents.list().some((agent) => agent.id === id && agent.kind === kind.name)) await tools.agents.stop(id);
    } catch (error) {
      // The team ends with its node.
      if (!isQuorateError(error, 'STOPPED')) throw error;
    }
    await kind[Symbol.asyncDispose]();
    members[Symbol.dispose]();
    limiter?.[Symbol.dispose]();
  };
  const { requestsPerSecond } = config;
  try {
    if (requestsPerSecond !== undefined) limiter = tools.infrastructure.rateLimiter({ id, requestsPerSecond });
    await tools.startHere(kind.name, { id, timeoutMs: assemblyMs });
  } catch (error) {
    await dissolve();
    if (!isQuorateError(error, 'ALREADY_REGISTERED')) throw error;
    const text = `Another node has a team '${name}' already. Choose another name, or call that one: mesh.call('${id}', …, { method: 'ask' }). If that node hangs or is cut off, try again in about half a minute.`;
    throw new QuorateError('ALREADY_EXISTS', text, { id }, { cause: error });
  }
  return { id, ask, askAll, members: () => members.all(), [Symbol.asyncDispose]: dissolve };
}

/** What the validators know for a role: its members that no longer exist, and sleeping agents that could join it. */
interface Asleep {
  readonly deleted: readonly AgentId[];
  readonly spare: readonly AgentId[];
}

/** Which agents have which role. */
class Members implements Disposable {
  readonly #tools: TeamTools;
  readonly #config: TeamConfig;
  readonly #byRole = new Map<string, readonly AgentId[]>();
  readonly #started = new Set<AgentId>();
  readonly #breakers = new Map<AgentId, Disposable>();
  #hasEnded = false;
  // Set by `assemble`.
  #start!: AgentContext['startChild'];

  constructor(tools: TeamTools, config: TeamConfig) {
    this.#tools = tools;
    this.#config = config;
  }

  async assemble(start: AgentContext['startChild']): Promise<void> {
    this.#start = start;
    await this.all();
  }

  /** Replaces lost members, and returns all members by role. */
  async all(): Promise<Readonly<Record<string, readonly AgentId[]>>> {
    if (this.#hasEnded) throw new QuorateError('STOPPED', `The team '${this.#config.name}' has ended. Make a new one.`);
    const roles = Object.keys(this.#config.roles);
    const asleep = await Promise.all(roles.map((name) => this.#asleepFor(name)));
    const filled = await Promise.all(roles.map((name, index) => this.#fill(name, asleep[index] as Asleep)));
    return Object.fromEntries(roles.map((name, index) => [name, filled[index] ?? []]));
  }

  /** Asks the validators only if members have left the registry, or if it has too few agents for the role. */
  async #asleepFor(name: string): Promise<Asleep> {
    const { count, find } = this.#config.roles[name] as Required<TeamRole>;
    const { registry, search, kinds } = this.#tools;
    if (find === undefined) return { deleted: [], spare: [] };
    const ids = this.#byRole.get(name) ?? [];
    const absent = ids.filter((id) => !this.#started.has(id) && registry.lookup(id) === undefined);
    const id = absent.filter((one) => kinds.mayWake(one));
    const stored = (id.length > 0 && (await search.wakeable({ id }, { count, exclude: [] }))) || [];
    const deleted = absent.filter((one) => !stored.includes(one));
    if (ids.length - deleted.length >= count) return { deleted, spare: [] };
    // Other roles may take some of the same agents.
    const places = Object.values(this.#config.roles).reduce((sum, role) => sum + role.count, 0);
    if (registry.query(find).filter(({ health }) => health !== 'unhealthy').length >= places)
      return { deleted, spare: [] };
    return { deleted, spare: (await search.wakeable(find, { count: places, exclude: this.#taken() })) ?? [] };
  }

  async #fill(name: string, { deleted, spare }: Asleep): Promise<readonly AgentId[]> {
    const { count, find, kind } = this.#config.roles[name] as Required<TeamRole>;
    const { registry, agents, kinds } = this.#tools;
    // The mesh restarts the agents that the team started, so they remain members unless they failed or were stopped.
    const ended = new Set(
      agents.list().flatMap(({ id, state }) => (state === 'ended' || state === 'failed' ? [id] : [])),
    );
    const isKept = (id: AgentId): boolean =>
      this.#started.has(id) ? !ended.has(id) : kinds.mayWake(id) && !deleted.includes(id);
    const ids = (this.#byRole.get(name) ?? []).filter((id) => registry.lookup(id) !== undefined || isKept(id));
    while (find !== undefined && ids.length < count) {
      const exclude = [...ids, ...this.#taken()];
      const found = registry.resolve(find, { exclude })?.id ?? spare.find((id) => !exclude.includes(id));
      if (found === undefined) break;
      ids.push(found);
    }
    if (kind === undefined && ids.length < count) {
      const message = `The team '${this.#config.name}' has ${ids.length} of ${count} agents for the role '${name}', and no other matches. Start some, or give the role a kind.`;
      throw new QuorateError('NO_MATCH', message, { role: name, found: ids.length, count });
    }
    // The found agents are noted before anything is awaited, so that no other role takes them.
    this.#byRole.set(name, ids);
    const all = [...ids, ...(await this.#startFor(name, count - ids.length, ended))];
    this.#byRole.set(name, all);
    for (const id of all) this.#protect(id);
    this.#unprotectFormer();
    return all;
  }

  /** Starts agents of the role's kind, and returns their ids. */
  async #startFor(name: string, count: number, ended: ReadonlySet<AgentId>): Promise<readonly AgentId[]> {
    const { kind } = this.#config.roles[name] as Required<TeamRole>;
    const { agents, kinds } = this.#tools;
    const isDurable = kinds.has(kind);
    const taken = this.#taken();
    const ids: AgentId[] = [];
    for (let number = 1; ids.length < count; number++) {
      const id = `${isDurable ? `${kind}/` : ''}${this.#config.name}/${name}-${number}`;
      if (!taken.includes(id) && (isDurable || !ended.has(id))) ids.push(id);
    }
    const startOne = async (id: AgentId): Promise<void> => {
      await (isDurable ? agents.start(kind, { id }) : this.#start(kind, { id }));
      this.#started.add(id);
    };
    await Promise.all(ids.map(startOne));
    return ids;
  }

  /** Returns the agents that already have a role. An agent has at most one. */
  #taken(): readonly AgentId[] {
    return [...this.#byRole.values()].flat();
  }

  #protect(agent: AgentId): void {
    if (this.#breakers.has(agent)) return;
    const { breaker, name } = this.#config;
    const id = `team/${name}/${agent}`;
    this.#breakers.set(agent, this.#tools.infrastructure.circuitBreaker({ scope: 'node', ...breaker, id, agent }));
  }

  #unprotectFormer(): void {
    const members = new Set(this.#taken());
    for (const [agent, breaker] of this.#breakers) {
      if (members.has(agent)) continue;
      breaker[Symbol.dispose]();
      this.#breakers.delete(agent);
    }
  }

  [Symbol.dispose](): void {
    this.#hasEnded = true;
    for (const breaker of this.#breakers.values()) breaker[Symbol.dispose]();
    this.#breakers.clear();
  }
}
