/** Who may use rounds. A client answers as its subject, and sees only the rounds that ask it or that it manages. */
import type { Need, Principal } from '../../../base/access/access.ts';
import { notGranted } from '../../../control/access/guard.ts';
import { allNames, needs } from '../../../control/operation.ts';
import type { RoundStatus } from '../../../control/overview/rounds.ts';
import type { Mesh } from '../../../node/mesh.ts';
import type { Reader } from '../records/withholding.ts';

const manages = (client: Principal, name: string): boolean => client.may({ verb: 'manage', resource: 'rounds', name });

function asItself<Input extends { readonly as?: string }>(input: Input, { subject }: Principal): Input {
  if (input.as === undefined || input.as === subject) return { ...input, as: subject };
  throw notGranted(`This token speaks only for its subject, '${subject}'. Leave out 'as'.`);
}

export const answering = { ...needs('answer', 'rounds', 'id'), confine: asItself };

export const listingRounds = {
  help: '`read` on `rounds` for those that wait for the subject, or `manage` on all, or on all of `run`',
  confine: <Input extends { readonly as?: string; readonly run?: string }>(input: Input, client: Principal): Input =>
    manages(client, input.run === undefined ? allNames : `${input.run}/`) ? input : asItself(input, client),
  needs: (): [Need] => [{ verb: 'read', resource: 'rounds', name: undefined }],
};

/** Returns what the answers of others need. A site reads a round only to check it, so `read` is enough there. */
export const auditOf = ({ peer }: Principal, name: string): Need => ({
  verb: peer === undefined ? 'audit' : 'read',
  resource: 'rounds',
  name,
});

/** Without `audit`, a person sees only her own answer. A decision may quote the others. */
export function withOwnAnswer(client: Principal, round: RoundStatus): RoundStatus {
  if (round.answers === undefined || client.may(auditOf(client, round.id))) return round;
  return { ...round, answers: round.answers.filter(({ subject }) => subject === client.subject), decisions: [] };
}

/** A linked site is a guest whatever its grant, because the rounds of this mesh are not its own. */
export function readerOf(client: Principal | undefined, id: string): Reader {
  return { isGuest: client !== undefined && (client.peer !== undefined || !manages(client, id)), site: client?.peer };
}

/** A linked site takes part through its agents. */
export async function maySee(client: Principal, { id, participants }: RoundStatus, { homes }: Mesh): Promise<boolean> {
  if (manages(client, id)) return true;
  const site = client.peer;
  if (site === undefined) return participants.some(({ subject }) => subject === client.subject);
  for (const { agent = '' } of participants) {
    // An agent of the hub may have a site's name as its key.
    if (agent.split('/')[1] === site && (await homes.of(agent)) === site) return true;
  }
  return false;
}
