/** Turns the options of a proposal into the command that opens it. */
import * as v from 'valibot';
import { checked, invalid, wholeFrom } from '../../../../base/checks/arguments.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { isNodeId, type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import type { AgentId } from '../../../../base/value.ts';
import { maxValueBytes } from '../../../store/declare.ts';
import { encodedWithin, givenName, namesIn, type Store } from '../../../store/store.ts';
import { refuseIgnoredFields } from '../ignored.ts';
import type { Invitee } from '../invitee.ts';
import { idOf, nodeOf, roams } from '../voices.ts';
import { maxDeadlineMs, maxParticipants, maxWeight, maxZones, type OpenCommand, ruleSchema } from './commands.ts';
import type { DecisionRule, ProposeOptions } from './proposals.ts';

/** The zone of a participant that is not in the registry. */
const unknownZone = 'default';

const weight = v.optional(wholeFrom(1, maxWeight));

type Weighted = Exclude<Invitee, string> & { readonly zone?: unknown; readonly weight?: unknown };

const isInvitee = (given: unknown): given is Weighted =>
  typeof given === 'object' && given !== null && !('agent' in given);

const canWeigh = (participants: readonly unknown[]): boolean =>
  participants.filter(isInvitee).every((one) => v.is(weight, one.weight));

/** Gives found agents and people the form `{ agent }`. The node of a found agent must not bind its vote. */
function asSpecs(participants: unknown): unknown {
  if (!Array.isArray(participants)) return participants;
  // `refuseIgnoredTerms` refuses other weights, but a replay must get past them.
  const isWeighed = canWeigh(participants);
  return participants.map((one) =>
    isInvitee(one) ? { agent: idOf(one), zone: one.zone, weight: isWeighed ? one.weight : undefined } : one,
  );
}

const participant = v.union(
  [
    v.pipe(
      givenName,
      v.transform((agent) => ({ agent, weight: undefined, node: undefined, zone: undefined })),
    ),
    v.strictObject({
      agent: givenName,
      weight,
      node: v.optional(v.custom<NodeId>(isNodeId)),
      zone: v.optional(givenName),
    }),
  ],
  `must be an agent id, or { agent, weight?: 1 to ${maxWeight}, node?: a node id, zone? }`,
);
const rule = v.custom<DecisionRule>(
  (given) => v.is(ruleSchema, given),
  "must be 'majority', 'unanimous', { quorum }, { weighted } or { byzantine }, with a whole number",
);
const listSize = (most: number) => `must have 1 to ${most} entries`;
const termsSchema = v.object({
  id: givenName,
  participants: v.pipe(
    v.array(participant, 'must be a list'),
    v.minLength(1, listSize(maxParticipants)),
    v.maxLength(maxParticipants, listSize(maxParticipants)),
  ),
  rule: v.optional(rule, 'majority'),
  zones: v.optional(v.pipe(v.array(givenName, 'must be a list'), v.maxLength(maxZones, listSize(maxZones))), []),
  deadlineMs: wholeFrom(1, maxDeadlineMs),
});
export const proposeNames = { ...namesIn(termsSchema), proposal: true, signal: true } as const;

export type Terms = v.InferOutput<typeof termsSchema> & { readonly proposal: Uint8Array };

/** Throws `INVALID_ARGUMENT` and `PAYLOAD_TOO_LARGE`. */
export function checkTerms(options: ProposeOptions): Terms {
  const terms = checked(termsSchema, { ...options, participants: asSpecs(options.participants) });
  return { ...terms, proposal: encodedWithin(maxValueBytes, 'A proposal', options.proposal) };
}

/** Throws `INVALID_ARGUMENT` if the vote would not count as its participants say. See `ignored.ts`. */
export function refuseIgnoredTerms({ participants }: ProposeOptions, terms: Terms): void {
  const refusal = (problem: string): Error => invalid('A vote cannot be opened', { weight: problem });
  refuseIgnoredFields('A vote', participants);
  if (!canWeigh(participants)) throw refusal(`must be a whole number from 1 to ${maxWeight}. For others, use flow.ask`);
  const countsHeads = terms.zones.length === 0 && typeof terms.rule === 'object' && !('weighted' in terms.rule);
  if (countsHeads && terms.participants.some((one) => (one.weight ?? 1) !== 1))
    throw refusal("has no effect under the rule { quorum } or { byzantine }. Use 'majority' or { weighted }");
}

/** Looks the participants up. Throws `NOT_FOUND` for those that are unknown. */
export function openingOf(store: Store, { participants, ...terms }: Terms): OpenCommand {
  const unknown: AgentId[] = [];
  const electors = participants.map(({ agent, weight = 1, node, zone }) => {
    const known = store.locate(agent);
    const follows = node === undefined && roams(store, agent);
    if ((node ?? known) === undefined && !follows) unknown.push(agent);
    if (follows && (zone ?? known) === undefined && terms.zones.length > 0) {
      const problem = `must give the zone of '${agent}', which is not awake. Write { agent, zone }, or pass what find returns`;
      throw invalid('A vote by zones cannot be opened', { participants: problem });
    }
    const elector = {
      agent,
      node: node ?? nodeOf(store, agent) ?? noNode,
      zone: zone ?? known?.zone ?? unknownZone,
      weight,
    };
    return follows ? { ...elector, follows } : elector;
  });
  if (unknown.length === 0) return { kind: 'proposals.open', ...terms, participants: electors };
  throw new QuorateError(
    'NOT_FOUND',
    `No such agent: ${unknown.join(', ')}. Check the ids. Host their kind or register them first, or name the node of each participant.`,
    { agents: unknown },
  );
}

export const invitedBy = ({ participants }: Pick<Terms, 'participants'>): AgentId[] =>
  participants.map(({ agent }) => agent);
