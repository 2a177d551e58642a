/** Why the hub's validators refuse an operator's change, in words. */

import { type ErrorData, QuorateError } from '../../../../base/errors.ts';
import type { ErrorMessages } from '../../../../protocols/store/store.ts';
import { conflictTexts } from '../../api/conflicts.ts';
import type { Conflict } from '../../validator/commands.ts';
import type { CrewReason } from '../../validator/crews.ts';
import type { Reason } from '../../validator/enrolment/changes.ts';
import { namedGrantsCap } from '../../validator/enrolment/rows.ts';
import { maxCrewSize } from '../../wire/roster.ts';

const byReason: Readonly<Record<Reason | CrewReason, (data: ErrorData) => string>> = {
  'no-grant': ({ name }) =>
    `There is no named grant '${name}'. Create it with 'quorate links define-grant ${name} --grant FILE'.`,
  'many-grants': ({ limit }) => `A hub has at most ${limit} named grants. ${namedGrantsCap.advice}`,
  'grant-in-use': ({ name, sort, user }) =>
    `The grant '${name}' was not deleted, because the ${sort} '${user}' has it. Revoke its keys, and give its sites another.`,
  'grant-exists': ({ name }) =>
    `There is a named grant '${name}' already. To use it, pass grant: '${name}' (--named-grant). Otherwise give the key another name.`,
  'grant-lost': ({ name }) =>
    `The restore has lost the grant of '${name}'. Approve it with the name of a grant (--named-grant).`,
  'key-exists': ({ name }) => `There is or was an enrolment key '${name}'. Give the new one another name.`,
  'no-key': ({ name }) => `There is no enrolment key '${name}'. 'quorate enrolment keys' lists them.`,
  exhausted: ({ name, limit }) =>
    `That would take the key '${name}' beyond its ${limit} sites. Approve fewer devices, and give the others a new key.`,
  'not-pending': ({ name }) => `No device waits for the name '${name}'. 'quorate enrolment pending' lists them.`,
  'name-in-use': ({ name, conflict }) =>
    `The device '${name}' was not approved, because ${conflictTexts[conflict as Conflict]}. If it is to take that over, approve it with replace: true (--replace).`,
  'no-crew': ({ name }) => `There is no crew '${name}'. Create it with 'quorate crews set ${name} --grant FILE'.`,
  'crew-full': ({ name }) =>
    `The crew '${name}' has ${maxCrewSize} sites, which is the most. Forget those that are gone, or begin another crew.`,
  'crew-in-use': ({ name, sort, user }) =>
    `The crew '${name}' was not deleted, because the ${sort} '${user}' is in it. Revoke its keys, and take its sites out.`,
};

const ofReason = (data: ErrorData): string | undefined => byReason[data['reason'] as Reason]?.(data);

export const refusalMessages: ErrorMessages = {
  CONFLICT: ofReason,
  LIMIT_EXCEEDED: ofReason,
  NOT_FOUND: (data) =>
    ofReason(data) ?? `There is no site '${data['name']}'. 'quorate links' lists them, and a new one needs a grant.`,
  ALREADY_EXISTS: (data) =>
    ofReason(data) ??
    `The site '${data['name']}' has a device or an open invitation. To give the name to another device, invite it with replace: true (--replace).`,
};

export const notFound = (reason: 'no-grant' | 'no-key' | 'no-crew' | 'not-pending', name: string): QuorateError =>
  new QuorateError('NOT_FOUND', byReason[reason]({ name }), { reason, name });
