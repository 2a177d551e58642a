/**
 * Functions that combine the answers of several agents into one. Each consumes the result of `mesh.callAll`, and stops
 * reading as soon as the outcome is certain.
 */

import { refuseUnknown } from '../../base/checks/arguments.ts';
import { medianOf } from '../../base/collections/weighted.ts';
import { encodeHeld } from '../../base/encoding/codec.ts';
import { canonical } from '../../base/encoding/same-value.ts';
import { limitedForMs, QuorateError } from '../../base/errors.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Answer, Unanswered } from './messaging.ts';

/** The result of `mesh.callAll`, or any other iterable of answers. `agents` lists the agents that were called. */
export type AnswersOf<Reply> = (AsyncIterable<Answer<Reply>> | Iterable<Answer<Reply>>) & {
  readonly agents?: readonly AgentId[];
};

/** The reply of one agent. */
export interface Candidate<Reply = Value> {
  readonly agent: AgentId;
  readonly value: Reply;
}

/** A combined answer, and the agents that contributed to it. */
export interface JointAnswer<Reply = Value> {
  readonly value: Reply;
  readonly agents: readonly AgentId[];
}

export interface MajorityOptions<Reply = Value> {
  /** Returns the key by which answers are compared. Default: the whole answer. */
  readonly by?: (value: Reply) => unknown;
  /** The number of equal answers required. Default: more than half of the agents that were called. */
  readonly quorum?: number;
}

export interface WeightedOptions<Reply = Value> {
  /** Returns the key by which answers are compared. Default: the whole answer. */
  readonly by?: (value: Reply) => unknown;
  /** Returns the weight of an answer. An answer is ignored unless its weight is finite and above 0. Default 1. */
  readonly weight?: (answer: Candidate<Reply>) => number;
}

export interface MedianOptions<Reply = Value> extends Pick<WeightedOptions<Reply>, 'weight'> {
  /** Extracts the number from an answer. Answers without a finite number are ignored. Default: the answer itself. */
  readonly by?: (value: Reply) => number;
}

/**
 * Returns the first answer that `isGood` accepts (by default, any answer), and cancels the other calls. Throws
 * `UNDECIDED` if there is none.
 *
 * @example
 * const { value } = await firstGood(mesh.callAll<Review>({ capabilities: 'review' }, { text }), ({ score }) => score > 0.8);
 */
export async function firstGood<Reply>(
  answers: AnswersOf<Reply>,
  isGood: (value: Reply, agent: AgentId) => boolean | Promise<boolean> = () => true,
): Promise<JointAnswer<Reply>> {
  const heard = new Heard<Reply>();
  for await (const answer of answers) {
    const candidate = heard.take(answer);
    if (candidate !== undefined && (await isGood(candidate.value, candidate.agent))) return joint([candidate]);
  }
  throw heard.undecided('No agent gave a good answer');
}

/**
 * Returns the answer that more than half of the agents give. Agents that fail count toward the total. Cancels the
 * remaining calls as soon as the result is certain. Throws `UNDECIDED` if there is no majority, and `INVALID_ARGUMENT`
 * for invalid options.
 *
 * @example
 * const answers = mesh.callAll<string>({ capabilities: 'classify' }, { text });
 * const { value, agents } = await majority(answers, { by: (label) => label.trim().toLowerCase() });
 */
export async function majority<Reply>(
  answers: AnswersOf<Reply>,
  options: MajorityOptions<Reply> = {},
): Promise<JointAnswer<Reply>> {
  refuseUnknown('majority', options, { by: true, quorum: true });
  const { by = all, quorum } = options;
  if (quorum !== undefined && !(Number.isInteger(quorum) && quorum > 0)) {
    throw new QuorateError('INVALID_ARGUMENT', 'quorum must be a whole number above 0.', { quorum });
  }
  const neededOf = (agents: number): number => quorum ?? Math.floor(agents / 2) + 1;
  const asked = answers.agents?.length ?? Number.POSITIVE_INFINITY;
  const heard = new Heard<Reply>();
  const groups = new Map<string, readonly Candidate<Reply>[]>();
  let most: readonly Candidate<Reply>[] = [];
  for await (const answer of answers) {
    const candidate = heard.take(answer);
    if (candidate !== undefined) {
      const key = keyOf(by(candidate.value));
      const group = [...(groups.get(key) ?? []), candidate];
      groups.set(key, group);
      if (group.length > most.length) most = group;
    }
    const outstanding = asked - heard.count;
    if (most.length >= neededOf(asked) || most.length + outstanding < neededOf(asked)) break;
  }
  if (most.length >= neededOf(answers.agents?.length ?? heard.count)) return joint(most);
  throw heard.undecided(quorum === undefined ? 'There is no majority' : `No ${quorum} agents gave the same answer`);
}

/**
 * Waits for all agents, and returns the answer with the highest total weight. Without `weight`, that is the most
 * frequent answer. Throws `UNDECIDED` if there is no answer, or if there is a tie.
 *
 * @example
 * const answers = mesh.callAll<{ label: string; confidence: number }>({ capabilities: 'classify' }, { text });
 * const { value } = await weighted(answers, { by: ({ label }) => label, weight: ({ value }) => value.confidence });
 */
export async function weighted<Reply>(
  answers: AnswersOf<Reply>,
  options: WeightedOptions<Reply> = {},
): Promise<JointAnswer<Reply>> {
  refuseUnknown('weighted', options, { by: true, weight: true });
  const { by = all, weight } = options;
  const heard = await Heard.all(answers);
  const groups = Map.groupBy(weigh(heard, weight), ({ candidate }) => keyOf(by(candidate.value)));
  const [first, second] = [...groups.values()]
    .map((group) => ({ group, sum: group.reduce((sum, each) => sum + each.weight, 0) }))
    .sort((a, b) => b.sum - a.sum);
  if (first !== undefined && first.sum !== second?.sum) return joint(first.group.map(({ candidate }) => candidate));
  throw heard.undecided('No answer has more weight than the others');
}

/**
 * Waits for all agents, and returns the median of their numbers, which is robust against outliers. With `weight`, it
 * returns the weighted median. Throws `UNDECIDED` if no agent returned a number.
 *
 * @example
 * const { value: hours } = await median(mesh.callAll<number>({ capabilities: 'estimate' }, { task }));
 */
export async function median<Reply>(
  answers: AnswersOf<Reply>,
  options: MedianOptions<Reply> = {},
): Promise<JointAnswer<number>> {
  refuseUnknown('median', options, { by: true, weight: true });
  const { by = all, weight } = options;
  const heard = await Heard.all(answers);
  const numbers = weigh(heard, weight)
    .map(({ candidate: { agent, value }, weight }) => ({ agent, value: by(value) as number, weight }))
    .filter(({ value }) => Number.isFinite(value));
  if (numbers.length === 0) throw heard.undecided('No agent gave a number');
  return { value: medianOf(numbers).value, agents: numbers.map(({ agent }) => agent) };
}

/**
 * Waits for all agents, and returns the answer that `judge` chooses. `judge` receives the answers and returns the id of
 * the agent with the best one, or nothing if none is acceptable. Throws `UNDECIDED` if no answer is chosen.
 *
 * @example
 * const answers = mesh.callAll<string>({ capabilities: 'write' }, { topic });
 * const { value } = await judged(answers, (candidates) => mesh.call('editor', candidates)); // the editor answers 'ada'
 */
export async function judged<Reply>(
  answers: AnswersOf<Reply>,
  judge: (candidates: readonly Candidate<Reply>[]) => Choice | Promise<Choice>,
): Promise<JointAnswer<Reply>> {
  const heard = await Heard.all(answers);
  if (heard.candidates.length === 0) throw heard.undecided('There is nothing to judge');
  const choice = await judge(heard.candidates);
  const chosen = heard.candidates.find(({ agent }) => agent === choice);
  if (chosen !== undefined) return joint([chosen]);
  throw heard.undecided(
    choice == null ? 'The judge chose no answer' : `The judge chose '${choice}', which gave no answer`,
  );
}

type Choice = AgentId | null | undefined;

const all = <Reply>(value: Reply): unknown => value;

/** Returns a key that is equal for values with equal content. */
const keyOf = (value: unknown): string => canonical(encodeHeld(value)).toBase64();

/** Returns the candidates that have a valid weight, with their weights. */
function weigh<Reply>(
  { candidates }: Heard<Reply>,
  weight: (candidate: Candidate<Reply>) => number = () => 1,
): readonly { readonly candidate: Candidate<Reply>; readonly weight: number }[] {
  return candidates
    .map((candidate) => ({ candidate, weight: weight(candidate) }))
    .filter((each) => Number.isFinite(each.weight) && each.weight > 0);
}

/** Combines equivalent answers. The value of the first one represents them all. */
function joint<Reply>(candidates: readonly Candidate<Reply>[]): JointAnswer<Reply> {
  return { value: (candidates[0] as Candidate<Reply>).value, agents: candidates.map(({ agent }) => agent) };
}

/** The answers received so far. An agent that answers twice, as a fallback for others, counts once. */
class Heard<Reply> {
  readonly #given = new Map<AgentId, Candidate<Reply>>();
  readonly #failed: Unanswered[] = [];
  count = 0;

  static async all<Reply>(answers: AnswersOf<Reply>): Promise<Heard<Reply>> {
    const heard = new Heard<Reply>();
    for await (const answer of answers) heard.take(answer);
    return heard;
  }

  get candidates(): readonly Candidate<Reply>[] {
    return [...this.#given.values()];
  }

  take(answer: Answer<Reply>): Candidate<Reply> | undefined {
    this.count += 1;
    if (!answer.ok) {
      this.#failed.push(answer);
      return undefined;
    }
    const agent = answer.fallback ?? answer.agent;
    if (this.#given.has(agent)) return undefined;
    const candidate = { agent, value: answer.value };
    this.#given.set(agent, candidate);
    return candidate;
  }

  undecided(why: string): QuorateError {
    const [first] = this.#failed;
    const failure = first === undefined ? '' : ` The first failure: ${first.error.message}`;
    const counts = `${this.#given.size} agents answered, ${this.#failed.length} failed.${failure}`;
    const message = this.count === 0 ? 'No agent was asked.' : `${why}: ${counts}`;
    const failed = Object.fromEntries(this.#failed.map(({ agent, error }) => [agent, error.code]));
    const data = { answers: this.candidates, failed, ...this.#heldBack() };
    return new QuorateError('UNDECIDED', message, data, { cause: first?.error });
  }

  /** Names the shortest wait, if limits or breakers held back every call. */
  #heldBack(): { readonly retryAfterMs: number } | undefined {
    const waits = this.#failed.flatMap(({ error }) => limitedForMs(error) ?? []);
    if (waits.length === 0 || waits.length < this.count) return undefined;
    return { retryAfterMs: waits.reduce((least, ms) => Math.min(least, ms)) };
  }
}
