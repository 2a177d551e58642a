/** Who may use votes, auctions and barriers. A client takes part as its subject, and sees only what invites it. */
import type { Need, Principal, Verbs } from '../../base/access/access.ts';
import { type Invited, idOfSubject, invitationsOf } from '../../base/access/invited.ts';
import { QuorateError } from '../../base/errors.ts';
import { option, text } from '../field.ts';
import { allNames, needs } from '../operation.ts';
import { notGranted } from './guard.ts';

type Gathering = 'votes' | 'auctions' | 'barriers';

function asItself<Input extends { readonly as?: string }>(input: Input, { subject }: Principal): Input {
  const own = idOfSubject(subject);
  if (input.as === undefined || input.as === own) return { ...input, as: own };
  throw notGranted(`This token speaks only for its subject, as '${own}'. Leave out 'as'.`);
}

export const takingPart = <Of extends Gathering>(verb: Verbs[Of], resource: Of) => ({
  ...needs(verb, resource, 'id'),
  confine: asItself,
});

export const zoneOfList = option('--zone <name>', "list those of this zone or home (default: the token's home)", text);

/** A client lists its own invitations, unless it manages all. The token of a home opens none elsewhere. */
export const listingInvitations = (resource: Gathering) => ({
  confine<Input extends { readonly as?: string }>(given: Input, client: Principal): Input {
    const input = client.home === undefined ? given : { zone: client.home, ...given };
    return client.may({ verb: 'manage', resource, name: allNames }) ? input : asItself(input, client);
  },
  needs: (): [Need] => [{ verb: 'read', resource, name: undefined }],
  needsFor: needs('read', resource, 'id').needs,
});

export const opening = <Field extends string>(resource: Gathering, field: Field) => ({
  help: `\`manage\` on \`${resource}\` for \`id\`, and \`invite\` on \`agents\` for each of \`${field}\``,
  needs: (input: { readonly id?: string } & { readonly [Name in Field]?: readonly Invited[] }): [Need, ...Need[]] => [
    { verb: 'manage', resource, name: input.id ?? allNames },
    ...invitationsOf(input[field] ?? []),
  ],
});

/** Returns the participant that a request must be invited as, or undefined if it may see `id` anyway. */
export const inviteeOf = (client: Principal | undefined, resource: Gathering, id: string): string | undefined =>
  client === undefined || client.may({ verb: 'manage', resource, name: id }) ? undefined : idOfSubject(client.subject);

export const auditing = (resource: 'votes' | 'auctions', name: string): Need => ({ verb: 'audit', resource, name });

/** Returns a filter for votes or bids. Without `audit`, a client sees only its own. */
export function visibleTo(client: Principal, resource: 'votes' | 'auctions', id: string) {
  const seesAll = client.may(auditing(resource, id));
  return ({ agent }: { readonly agent: string }): boolean => seesAll || agent === idOfSubject(client.subject);
}

/** A client gets this error without its message, so it cannot tell what excludes it from what does not exist. */
export const notInvited = (): QuorateError => new QuorateError('NOT_FOUND', 'The subject is not invited.');

/** Only the node's own token and the command line have no subject, and must say for whom they speak. */
export function speakerOf(as: string | undefined): string {
  if (as !== undefined) return as;
  const why = "must name an agent of this node, or a person as 'subject:NAME'";
  throw new QuorateError('INVALID_ARGUMENT', `It is not clear who takes part: --as ${why}.`, { fields: { as: why } });
}
