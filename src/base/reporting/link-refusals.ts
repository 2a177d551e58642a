/** Why the other side of a link refuses one message, and what to do about it. */
import type { ErrorCode } from '../errors.ts';

export const refusalReasons = ['not-granted', 'no-host', 'too-large', 'other-link', 'unsupported'] as const;
export type RefusalReason = (typeof refusalReasons)[number];

export const isRefusalReason = (reason: string): reason is RefusalReason => Object.hasOwn(refusals, reason);

export const refusals: Readonly<Record<RefusalReason, { readonly code: ErrorCode; readonly text: string }>> = {
  'not-granted': {
    code: 'NOT_PERMITTED',
    text: "The link may not call this action. Name it in the agent's 'methods', in the hub's grant ('quorate links grant') or in the site's 'link.offer'. An action in 'serverOnly' stays closed.",
  },
  'no-host': {
    code: 'NOT_PERMITTED',
    text: "The other side has no host of this kind, so it cannot tell which actions are open. Start one, or list them in the grant's methods.",
  },
  'too-large': {
    code: 'PAYLOAD_TOO_LARGE',
    text: "The value exceeds the link's limits. Send less, or raise maxBytes and storedBytes in the grant or the offer.",
  },
  'other-link': {
    code: 'NOT_PERMITTED',
    text: 'The agent does not live there, and a link passes nothing on. Let an agent of the hub send the message.',
  },
  unsupported: {
    code: 'WRONG_VERSION',
    text: 'The other side cannot read it. Upgrade that side. Topics do not cross a link, so use send for their items.',
  },
};
