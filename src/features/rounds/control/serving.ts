/** The rounds and allocations of a served run. The node applies the built-in rules, and the client its answer type. */
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import type { Principal } from '../../../base/access/access.ts';
import { checked } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import { ruleByName } from '../../../base/forwarding.ts';
import { demand } from '../../../control/access/guard.ts';
import { invitationsOf } from '../../../control/access/participants.ts';
import { refuseInternal } from '../../../control/internal-names.ts';
import type { Flow, Withdrawable } from '../../../control/serving/mesh-calls.ts';
import { type FlowCall, type NamedRule, namedRule } from '../../../control/serving/messages.ts';
import { demandMessage } from '../../../control/serving/sending.ts';
import type { Services } from '../../../control/serving/worker.ts';

type Round = Awaited<ReturnType<Flow['ask']>>;
type Rule = Parameters<Round['decide']>[0];
type Asking = Extract<FlowCall, { type: 'round' }>;
type Allocating = Extract<FlowCall, { type: 'allocate' }>;
/** Has the client check one answer of the round with this call number, and resolves with its verdict. */
type Check = (call: number, answer: unknown) => Promise<unknown>;

const verdict = v.object({ issue: v.optional(v.string()), value: v.optional(v.unknown()) });
const ownDecision = v.object({
  name: v.string(),
  outcome: v.looseObject({ reason: v.string('must be a string') }, "must be an object with a 'reason'"),
});

export class RoundCalls {
  readonly #flow: Flow;
  readonly #withdrawable: Withdrawable;
  readonly #check: Check;
  readonly #ended = new Map<string, Round>();

  /** The journal has no call for a decision, so the client asks for one within its turn. */
  readonly services: Services = {
    'round.decide': (id: string, rule: unknown) => this.#round(id).decide(this.#rule(checked(namedRule, rule))),
    'round.note': (id: string, name: unknown, outcome: unknown) =>
      this.#note(id, checked(ownDecision, { name, outcome })),
  };

  constructor(flow: Flow, withdrawable: Withdrawable, check: Check) {
    this.#flow = flow;
    this.#withdrawable = withdrawable;
    this.#check = check;
  }

  async ask({ call, name, options }: Asking, client: Principal | undefined): Promise<unknown> {
    demandInvitations(client, options.participants);
    const asking = this.#flow.ask(name, {
      ...options,
      schema: options.schema && this.#schema(call, options.schema),
      until: options.until && this.#rule(options.until),
    });
    const round = await this.#withdrawable(call, asking);
    return round && this.#keep(round);
  }

  async allocate({ call, name, options }: Allocating, client: Principal | undefined): Promise<unknown> {
    demandInvitations(client, options.bidders);
    for (const bidder of options.bidders) demandMessage(client, bidder, options.award);
    const allocation = await this.#withdrawable(call, this.#flow.allocate(name, options));
    return allocation && { ...allocation, round: this.#keep(allocation.round) };
  }

  /** Returns the round without its methods. */
  #keep(round: Round): object {
    this.#ended.set(round.id, round);
    return { ...round };
  }

  #round(id: string): Round {
    const round = this.#ended.get(id);
    if (round !== undefined) return round;
    const text = 'This run has not asked that round. Decide in the run that asks, and keep the outcome.';
    throw new QuorateError('INVALID_ARGUMENT', text);
  }

  #note(id: string, { name, outcome }: v.InferOutput<typeof ownDecision>): void {
    if (this.#builtIn({ name }) !== undefined) {
      const text = `'${name}' is the name of a built-in rule, which a verifier would apply instead. Rename your rule.`;
      throw new QuorateError('INVALID_ARGUMENT', text);
    }
    this.#round(id).decide({ name, decide: () => outcome });
  }

  #builtIn(named: NamedRule): Rule | undefined {
    return Reflect.get(this.#flow, ruleByName)(named);
  }

  #rule(named: NamedRule): Rule {
    const rule = this.#builtIn(named);
    if (rule !== undefined) return rule;
    const text = `The node has no rule '${named.name}'. Correct the name, or upgrade the node.`;
    throw new QuorateError('INVALID_ARGUMENT', text);
  }

  #schema(call: number, json: Record<string, unknown>): StandardSchemaV1 & StandardJSONSchemaV1 {
    const validate = async (answer: unknown): Promise<StandardSchemaV1.Result<unknown>> => {
      const { issue, value } = checked(verdict, await this.#check(call, answer));
      return issue === undefined ? { value } : { issues: [{ message: issue }] };
    };
    const jsonSchema = { input: () => json, output: () => json };
    return { '~standard': { version: 1, vendor: 'quorate', validate, jsonSchema } };
  }
}

function demandInvitations(client: Principal | undefined, invited: Parameters<typeof invitationsOf>[0]): void {
  const needs = invitationsOf(invited);
  refuseInternal({ agent: needs.map(({ name }) => name) });
  if (client !== undefined) for (const need of needs) demand(client, need);
}
