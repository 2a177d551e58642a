/** Keeps a client within its grant. Every transport passes through here. */
import type { Gate, Need, Principal } from '../../base/access/access.ts';
import { hasStoreLimits } from '../../base/access/grant.ts';
import { agentOfRun, runIdOf } from '../../base/access/owned-ids.ts';
import { QuorateError } from '../../base/errors.ts';
import type { AccessCheck, Fields, Input, Operation } from '../operation.ts';

export const notGranted = (text: string, need?: Need): QuorateError =>
  new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted', ...(need && { need: { ...need } }) });

/** Throws `NOT_PERMITTED`. The error is the same whether or not the thing exists. */
export function demand(client: Principal, need: Need): void {
  if (client.may(need)) return;
  const { verb, resource, name, part } = need;
  const what = name === undefined ? `any ${resource}` : name === '' ? `all ${resource}` : `'${name}' of ${resource}`;
  const next = name === '' ? 'Name what you want, or ask' : 'Ask';
  const closed =
    verb === 'call'
      ? " A method must also be named in the grant's 'methods', or be open: in 'clients' of defineAgent, or else described in the agent's own 'methods'."
      : '';
  const holder = client.peer === undefined ? 'This token' : 'This link';
  throw notGranted(
    `${holder} does not allow '${verb}' on ${what}${part ? ` for '${part}'` : ''}. ${next} for a grant that covers this name, with that verb in 'can'.${closed}`,
    need,
  );
}

function accessOf({ name, route = name, access }: Operation): AccessCheck<Input<Fields>> {
  if (typeof access === 'object') return access;
  throw notGranted(`'${route}' is for administration, which no grant allows.`);
}

/** Returns the input that the operation gets for this client, or throws `NOT_PERMITTED`. */
export function admit(operation: Operation, given: Input<Fields>, client: Principal): Input<Fields> {
  const accessCheck = accessOf(operation);
  if (given['scope'] === 'home' || given['scope'] === 'zone')
    throw notGranted("A client with a grant cannot set scope. Use the full name, 'zone/HOME/NAME'.");
  const input = accessCheck.confine?.(given, client) ?? given;
  for (const need of accessCheck.needs(input)) demand(client, need);
  return input;
}

/** Returns the operation with a `run` that checks the `client` of its context, and shows it only what is granted. */
export function guarded(operation: Operation): Operation {
  return {
    ...operation,
    run(mesh, given, context) {
      const { client } = context;
      if (client === undefined) return operation.run(mesh, given, context);
      const input = admit(operation, given, client);
      const { needsFor, hidden = [], shownTo } = accessOf(operation);
      const checks = checksOf(mesh.access.gate, operation, input, client);
      const run = (asked: Input<Fields>): Answers => {
        const start = (): Answers => operation.run(mesh, asked, context);
        if (checks.length === 0) return start();
        const passed = () => Promise.all(checks.map((check) => check()));
        return operation.isStreamed ? streamedAfter(passed, start) : passed().then(start);
      };
      // A list that is cut before it is filtered would tell how many items others have.
      const { limit, ...unlimited } = input;
      const one = (answer: object): object => without(shownTo?.(client, answer as never) ?? answer, hidden);
      const shown = (answer: unknown): unknown => {
        if ((needsFor ?? shownTo) === undefined && hidden.length === 0) return answer;
        if (!Array.isArray(answer)) return answer && one(answer);
        const items = answer.filter((item) => needsFor?.(item).every((need) => client.may(need)) ?? true);
        return items.slice(0, limit as number | undefined).map(one);
      };
      const answers = run(needsFor ? unlimited : input);
      const fail = (error: unknown): never => {
        // The peer of a link gets what the application has thrown.
        if (client.peer === undefined) mesh.access.gate.logHidden(error);
        throw error;
      };
      return answers instanceof Promise ? answers.then(shown, fail) : mapped(answers, shown, fail);
    },
  };
}

type Answers = ReturnType<Operation['run']>;
type Check = () => Promise<unknown>;

/** Returns what a request needs from the validators before it runs. Most need nothing. */
function checksOf(gate: Gate, operation: Operation, input: Input<Fields>, client: Principal): Check[] {
  const needs = accessOf(operation).needs(input);
  const checks = needs.flatMap((need) => (dependsOnCaller(client, need) ? [() => demandCall(gate, client, need)] : []));
  if (operation.isReading) return checks;
  if (hasStoreLimits(client)) return [...checks, () => gate.stateLimits(client, needs[0])];
  void gate.stateLimits(client, needs[0]);
  return checks;
}

async function* streamedAfter(check: Check, start: () => Answers): AsyncGenerator<unknown, void> {
  await check();
  yield* start() as AsyncIterable<unknown>;
}

/** `a.b` names the field `b` of the field `a`. */
function without(answer: object, fields: readonly string[]): object {
  if (Array.isArray(answer)) return answer.map((item) => without(item, fields));
  const kept = Object.entries(answer).filter(([field]) => !fields.includes(field));
  return Object.fromEntries(
    kept.map(([field, value]) => {
      const inner = fields.flatMap((path) => (path.startsWith(`${field}.`) ? [path.slice(field.length + 1)] : []));
      return [field, value && inner.length > 0 ? without(value, inner) : value];
    }),
  );
}

async function* mapped(
  all: AsyncIterable<unknown>,
  change: (one: unknown) => unknown,
  fail: (error: unknown) => never,
): AsyncGenerator<unknown, void> {
  try {
    for await (const one of all) yield change(one);
  } catch (error) {
    fail(error);
  }
}

type OnRun = Need & { readonly resource: 'runs'; readonly name: string };

/**
 * Reports whether the client meets this need only for the calls of some callers. The durable calls of one user are kept
 * from the other clients of an agent, and only the validators know who has made a call.
 */
const dependsOnCaller = (client: Principal, need: Need): need is OnRun =>
  need.resource === 'runs' && agentOfRun(need.name ?? '') !== undefined && !client.may({ ...need, caller: 'other' });

/** The error is the same for a call of another user as for none. */
async function demandCall(gate: Gate, client: Principal, { verb, name }: OnRun): Promise<void> {
  const [found] = await gate.reachable(client, verb, [name]);
  if (found === undefined) throw new QuorateError('NOT_FOUND', `There is no run '${name}'.`, { id: name });
}

/** The most runs that a list can be asked for. */
const maxListed = 100_000;

/** Lists the calls of an agent that a client may see. `limit` counts only those. */
export async function visibleCalls<Run extends { readonly id: string }>(
  gate: Gate,
  client: Principal,
  { agent, limit = 100 }: { readonly agent: string; readonly limit?: number | undefined },
  list: (options: { readonly limit: number; readonly seenBy?: string | undefined }) => Promise<readonly Run[]>,
): Promise<readonly Run[]> {
  if (!dependsOnCaller(client, { verb: 'read', resource: 'runs', name: runIdOf(agent, '', '') }))
    return list({ limit });
  const seenBy = gate.sharesCalls(agent) ? undefined : client.subject;
  for (let asked = limit; ; asked = Math.min(4 * asked, maxListed)) {
    const runs = await list({ limit: asked, seenBy });
    const ids = runs.map(({ id }) => id);
    const visible = new Set(await gate.reachable(client, 'read', ids));
    if (visible.size >= limit || runs.length < asked || asked === maxListed)
      return runs.filter(({ id }) => visible.has(id)).slice(0, limit);
  }
}
