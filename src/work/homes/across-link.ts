/** The refusal of all that does not cross a link. */
import { QuorateError } from '../../base/errors.ts';
import { hubName } from '../../base/links/links.ts';

export function acrossLink(link: string): QuorateError {
  const text =
    link === hubName
      ? "This needs the validators of the hub, and a linked site reaches only what the hub has granted it. To keep it at the site, use scope: 'home', or an agent with home: 'byKey' and its actions, alarms and streams. To have it done at the hub, send a message to an agent there."
      : `This needs the validators of '${link}', which is a linked site and offers only its agents. Call one of those, or send it a message. To list or change its runs and agents, select them at the hub with the term home=${link}.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link });
}

export function needsRoot(kind: string): QuorateError {
  const text = `A linked site cannot host the kind '${kind}', whose agents live at the hub. Give it home: 'byKey', or host it at the hub.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link: hubName, kind });
}
