/**
 * The code under contract. Its action, vote, bid, answer and workflows all play a script that they are sent, so a new
 * clause seldom needs new code here. `python/tests/contract_host.py` is the same in Python.
 */
import assert from 'node:assert/strict';
import {
  type ActionContext,
  type Agents,
  type DeleteContext,
  defineAgent,
  type HostOptions,
  type Mesh,
  type MeshFlow,
  majorityVote,
  type SendOptions,
  type Value,
} from '../../../src/index.ts';
import { definitionMark } from '../../../src/work/workflows/agent-definition.ts';

/** A script results in the values of those moves that have one. */
export type Script = readonly Move[];

/** By agent: the script whose last value is its vote, bid or answer. */
export type Answers = Readonly<Record<string, Script>>;

export type Mechanism = 'sealedBidFirstPrice' | 'sealedBidSecondPrice' | 'english';

type Terms = { readonly id?: string; readonly scope?: 'zone' };
type Delay = { readonly delayMs?: number };
type Patience = Terms & { readonly timeoutMs?: number };
/** With `isEarly`, a round ends as soon as its majority is certain. */
type Asking = { readonly people?: readonly string[]; readonly deadlineMs?: number; readonly isEarly?: boolean };

export type Move =
  | readonly ['say', value: number | boolean]
  | readonly ['fail', message: string]
  /** Results in the code of the script's error. */
  | readonly ['try', script: Script]
  /** A step that can be undone, and has another result each time it runs. */
  | readonly ['draw']
  | readonly ['now' | 'beganAt']
  | readonly ['sleep', ms: number]
  /** Waits for the event `go`. */
  | readonly ['wait']
  | readonly ['approve']
  | readonly ['child', workflow: 'chore' | 'errand', script: Script, terms?: Terms]
  /** Calls an agent in a step, with that step's key. */
  | readonly ['call', agent: string, script: Script]
  | readonly ['flow.call', agent: string, script: Script, terms?: Delay & { readonly timeoutMs?: number }]
  | readonly ['flow.send', agent: string, script: Script, terms?: SendOptions]
  /** Holds the lock during the script, and results in its token. */
  | readonly ['lock', name: string, script: Script, terms?: Patience]
  | readonly ['semaphore', name: string, permits: number, script: Script]
  | readonly ['arrive', barrier: string, agents: readonly string[], terms?: Patience]
  | readonly ['propose', rule: 'majority' | 'unanimous', answers: Answers, terms?: Terms]
  | readonly ['auction', mechanism: Mechanism, answers: Answers, terms?: Terms]
  /** Results in the value of each participant that has answered, and the state of each other. */
  | readonly ['ask', answers: Answers, terms?: Asking]
  | readonly ['find', team: string, terms?: Terms]
  /** Results in the ticket and the value of a trial of the variable `model`. */
  | readonly ['trial', among: readonly string[], visit?: { user: string; previous: string }]
  /** Results in whether the rating has counted. */
  | readonly ['rate', ticket: string, rating: number | 'failed']
  | readonly ['total']
  | Change;

/** The moves that only an action can make. */
type Change =
  /** Changes the state and a list. */
  | readonly ['add', amount: number]
  /** Makes a line of the state so many characters long. Results in the lengths of all lines. */
  | readonly ['write', line: number, length: number]
  | readonly ['join', team: string]
  | readonly ['send', agent: string, script: Script, terms?: SendOptions]
  /** Appends to the agent's topic `news`. */
  | readonly ['announce', item: string | Script]
  /** The agent plays each item of the topic as a script. */
  | readonly ['subscribe', topic: string]
  | readonly ['unsubscribe', topic: string]
  | readonly ['alarm', name: string, timing: { delayMs: number } | { everyMs: number }, script: Script]
  | readonly ['disarm', name: string];

interface State {
  total: number;
  team: string;
  lines: string[];
}

type OfAction = 'state' | 'lists' | 'alarms' | 'streams' | 'send' | 'subscribe' | 'unsubscribe';

interface Player extends Partial<Pick<ActionContext<State>, OfAction>> {
  readonly flow: MeshFlow;
  readonly agents: Agents;
}

export const dayMs = 86_400_000;

const kindOf = (id: string): Member => member(id.slice(0, id.indexOf('/')));

async function play(player: Player, script: Script): Promise<unknown[]> {
  const values: unknown[] = [];
  for (const move of script) values.push(await make(player, move));
  return values.filter((value) => value !== undefined);
}

async function make(player: Player, move: Move): Promise<unknown> {
  const { flow, agents } = player;
  switch (move[0]) {
    case 'say':
      return move[1];
    case 'fail':
      throw new Error(move[1]);
    case 'try':
      return play(player, move[1]).catch((error: { code: string }) => error.code);
    case 'draw':
      return flow.step('draw', () => flow.token, { undo: () => undefined });
    case 'now':
    case 'beganAt':
      return flow[move[0]];
    case 'sleep':
      return flow.sleep(move[1]);
    case 'wait':
      return flow.event('go');
    case 'approve':
      return (await flow.approve('go', 'Go on?')).approved;
    case 'child': {
      const [, workflow, script, terms] = move;
      return flow.child(workflow, script, terms);
    }
    case 'call': {
      const [, id, script] = move;
      const callee = agents.get(kindOf(id), { id });
      return flow.step('call', ({ key }) => callee.act(script, { idempotencyKey: key }), { retries: 100 });
    }
    case 'flow.call': {
      const [, id, script, terms] = move;
      return flow.call(kindOf(id), { id }).act(script, terms);
    }
    case 'flow.send': {
      const [, id, script, terms] = move;
      return flow.send(kindOf(id), { id }).act(script, terms);
    }
    case 'lock': {
      const [, name, script, terms] = move;
      await using lock = await flow.lock(name, terms);
      await play(player, script);
      return lock.token;
    }
    case 'semaphore': {
      const [, name, permits, script] = move;
      await using permit = await flow.semaphore(name, { permits });
      await play(player, script);
      return permit.token;
    }
    case 'arrive': {
      const [, barrier, participants, terms] = move;
      return (await flow.arrive(barrier, { participants, ...terms })).arrived;
    }
    case 'propose': {
      const [, rule, proposal, terms] = move;
      return (
        await flow.propose('plan', { participants: Object.keys(proposal), proposal: proposal as Value, rule, ...terms })
      ).outcome;
    }
    case 'auction': {
      const [, mechanism, resource, terms] = move;
      const options = { bidders: Object.keys(resource), resource, mechanism, bidMs: dayMs, ...terms };
      const { winner, price } = await flow.auction('lot', options as Parameters<MeshFlow['auction']>[1]);
      return { winner: winner?.agent, price };
    }
    case 'ask':
      return ask(flow, move[1], move[2]);
    case 'find':
      return (await flow.find({ custom: { team: move[1] } }, move[2])).map(({ id }) => id);
    case 'trial':
      return flow.variable('model').trial({ among: move[1], ...move[2] });
    case 'rate':
      return (await flow.variable('model').rate(move[1], move[2])).counted;
    case 'total':
      return player.state?.total;
    default:
      return change(player, move);
  }
}

async function ask(
  flow: MeshFlow,
  question: Answers,
  { people = [], deadlineMs, isEarly }: Asking = {},
): Promise<unknown[]> {
  const participants = [...Object.keys(question), ...people.map((subject) => ({ subject }))];
  const until = isEarly ? majorityVote() : undefined;
  const { answers } = await flow.ask('play', { participants, question, deadlineMs, until });
  return answers.map((one) => (one.state === 'answered' ? one.value : one.state));
}

async function change(player: Player, move: Change): Promise<unknown> {
  const { flow, state, lists, alarms, streams, send, subscribe, unsubscribe } = player;
  assert(state && lists && alarms && streams && send && subscribe && unsubscribe, `Only an action can ${move[0]}.`);
  switch (move[0]) {
    case 'add':
      state.total += move[1];
      lists.get('added').push(move[1]);
      return undefined;
    case 'write':
      state.lines[move[1]] = 'x'.repeat(move[2]);
      return state.lines.map((line) => line.length);
    case 'join':
      state.team = move[1];
      return undefined;
    case 'send': {
      const [, id, script, terms] = move;
      return send(kindOf(id), { id }).act(script, terms);
    }
    case 'announce':
      await flow.step('announce', () => streams.get('news').append(move[1]));
      return undefined;
    case 'subscribe':
      return subscribe(move[1], 'act');
    case 'unsubscribe':
      return unsubscribe(move[1]);
    case 'alarm': {
      const [, name, timing, input] = move;
      return alarms.set(name, { ...timing, method: 'act', input });
    }
    case 'disarm':
      await alarms.delete(move[1]);
      return undefined;
  }
}

async function answer<T>(player: Omit<Player, OfAction> & { readonly id: string }, answers: Answers): Promise<T> {
  return (await play(player, answers[player.id] ?? [])).at(-1) as T;
}

type MemberOptions = Omit<HostOptions, 'replace'> & {
  readonly eager?: boolean;
  readonly onDelete?: (context: DeleteContext<State>) => unknown;
};

/** Returns the definition of a kind. */
export const member = (name: string, options: MemberOptions = {}) =>
  defineAgent({
    name,
    retryMessages: { retries: 0 },
    ...options,
    state: { total: 0, team: '', lines: [] as string[] },
    metadata: ({ team }) => ({ team }),
    publish: ({ total }) => ({ total }),
    actions: { act: (context, script: Script): Promise<unknown[]> => play(context, script) },
    queries: {
      read: async ({ state, lists, alarms }) => ({
        total: state.total,
        added: await lists.get<number>('added').slice(),
        alarms: (await alarms.list()).map((alarm) => alarm.name),
      }),
    },
    answers: { play: (context, answers: Answers) => answer<unknown>(context, answers) },
    vote: (context, answers: Answers) => answer<boolean>(context, answers),
    bid: (context, answers: Answers) => answer<number | undefined>(context, answers),
  });

export type Member = ReturnType<typeof member>;

/** The hosts of a kind of members also host this one, whose agents expire. Each leaves its total to the id in `team`. */
export function visitorOf(kind: Member): Member {
  const { home, hosts, eager } = kind[definitionMark] as HostOptions & { readonly eager?: boolean };
  const onDelete: MemberOptions['onDelete'] = ({ flow, agents, state: { team, total } }) =>
    team && play({ flow, agents }, [['draw'], ['sleep', 500], ['flow.call', team, [['add', total]]]]);
  const options = { home, hosts, eager, idleMs: 200, deleteAfterIdleMs: 1_000, onDelete };
  return member(`${kind.name}-visitor`, options as MemberOptions);
}

export const defineVariable = ({ variables }: Mesh): Disposable =>
  variables.choice('model', { choices: ['small', 'large'], default: 'small', learn: true });

/** The hosts of the kind define `chore`. Another node defines `errand`. */
export const defineWorkflow = ({ workflows, agents }: Mesh, name: 'chore' | 'errand'): AsyncDisposable =>
  workflows.define(name, (flow, script: Script) => play({ flow, agents }, script));
