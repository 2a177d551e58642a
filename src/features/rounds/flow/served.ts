/** The rounds of a run whose code is in a client. The node applies the built-in rules, and the client its answer type. */

import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { invitationsOf } from '../../../base/access/invited.ts';
import { checked } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import { type Serving, wire } from '../../../base/served-calls.ts';
import { runOf } from '../../../work/workflows/flow/flow.ts';
import { servedCall } from '../../../work/workflows/flow/verb.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import type { Round } from '../api/round.ts';
import type { AnyRule } from '../records/answers.ts';
import { builtInRule } from '../rules/built-in.ts';

const namedRule = v.object({ name: v.pipe(v.string(), v.maxLength(100)), options: wire.value });
const participant = v.union([
  v.strictObject({ agent: wire.text, ...wire.unchecked('weight') }),
  v.strictObject({ subject: wire.text, ...wire.unchecked('weight') }),
]);
const verdict = v.object({ issue: v.optional(v.string()), value: v.optional(v.unknown()) });
const ownDecision = v.object({
  name: v.string(),
  outcome: v.looseObject({ reason: v.string('must be a string') }, "must be an object with a 'reason'"),
});

export const servedRound = servedCall({
  type: 'round',
  fields: {
    name: wire.text,
    options: v.strictObject({
      participants: v.array(participant),
      schema: v.exactOptional(v.record(v.string(), v.unknown())),
      until: v.exactOptional(namedRule),
      ...wire.unchecked('question', 'deadlineMs', 'sealed'),
    }),
  },
  needs: ({ options }) => invitationsOf(options.participants),
  names: ({ options }) => ({ agent: invitationsOf(options.participants).map(({ name }) => name) }),
  async perform({ name, options }, { flow, withdrawable, check }) {
    const schema = options.schema && schemaInClient(options.schema, check);
    const until = options.until && ruleOf(options.until);
    const round = await withdrawable(flow.ask(name, { ...options, schema, until }));
    return round && keepForClient(flow, round);
  },
  services: (flow) => ({
    'round.decide': (id: string, rule: unknown) => keptRound(flow, id).decide(ruleOf(checked(namedRule, rule))),
    'round.note': (id: string, name: unknown, outcome: unknown) =>
      noteDecision(flow, id, checked(ownDecision, { name, outcome })),
  }),
});

class EndedRounds {
  readonly byId = new Map<string, Round<unknown>>();
}

/** Keeps a round so that the client can decide it later, and returns it without its methods. */
export function keepForClient(flow: MeshFlow, round: Round<unknown>): object {
  runOf(flow).part(EndedRounds).byId.set(round.id, round);
  return { ...round };
}

function keptRound(flow: MeshFlow, id: string): Round<unknown> {
  const round = runOf(flow).part(EndedRounds).byId.get(id);
  if (round !== undefined) return round;
  const text = 'This run has not asked that round. Decide in the run that asks, and keep the outcome.';
  throw new QuorateError('INVALID_ARGUMENT', text);
}

function noteDecision(flow: MeshFlow, id: string, { name, outcome }: v.InferOutput<typeof ownDecision>): void {
  if (builtInRule({ name }) !== undefined) {
    const text = `'${name}' is the name of a built-in rule, which a verifier would apply instead. Rename your rule.`;
    throw new QuorateError('INVALID_ARGUMENT', text);
  }
  keptRound(flow, id).decide({ name, decide: () => outcome });
}

function ruleOf(named: v.InferOutput<typeof namedRule>): AnyRule {
  const rule = builtInRule(named);
  if (rule !== undefined) return rule;
  const text = `The node has no rule '${named.name}'. Correct the name, or upgrade the node.`;
  throw new QuorateError('INVALID_ARGUMENT', text);
}

function schemaInClient(
  json: Record<string, unknown>,
  check: Serving<MeshFlow>['check'],
): StandardSchemaV1 & StandardJSONSchemaV1 {
  const validate = async (answer: unknown): Promise<StandardSchemaV1.Result<unknown>> => {
    const { issue, value } = checked(verdict, await check(answer));
    return issue === undefined ? { value } : { issues: [{ message: issue }] };
  };
  const jsonSchema = { input: () => json, output: () => json };
  return { '~standard': { version: 1, vendor: 'quorate', validate, jsonSchema } };
}
