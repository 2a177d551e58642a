/** Operations that grant and revoke the tokens of clients. Only the node's own user can run them. */
import type { Permissions } from '../../base/access/access.ts';
import { QuorateError } from '../../base/errors.ts';
import { argument, json, option, text, wholeFrom } from '../field.ts';
import { isFields } from '../json-form.ts';
import { type Operation, operation } from '../operation.ts';

const example = `'{"agents": ["chat/ada"]}'`;

export const access: readonly Operation[] = [
  operation({
    name: 'access grant',
    access: 'local',
    summary: 'print a token for a client',
    input: {
      subject: argument('<subject>', 'who the client is', text),
      grant: argument('<grant>', `what it may do, as JSON: ${example}`, json),
      expiresInMs: option('--expires-in <ms>', 'how long the token is valid (default: an hour)', wholeFrom(1)),
    },
    check({ grant }) {
      if (!isFields(grant))
        throw new QuorateError('INVALID_ARGUMENT', `The grant must be an object, as in ${example}.`);
    },
    run: (mesh, { grant, ...rest }) => mesh.access.grant({ ...(grant as Permissions), ...rest }),
    text: (token) => `${token}\n`,
  }),
  operation({
    name: 'access revoke',
    access: 'local',
    summary: 'end the tokens of a subject, or one token',
    input: {
      subject: argument('[subject]', 'whose tokens end', text),
      token: option('--token <token>', 'only this token', json),
    },
    run: (mesh, what) => mesh.access.revoke(what as { subject: string }),
    text: () => 'revoked\n',
  }),
  operation({
    name: 'access rotate-signing-key',
    access: 'local',
    summary: 'sign further tokens with new keys',
    input: {
      graceMs: option('--grace <ms>', 'when earlier tokens end (default: when they expire)', wholeFrom(0)),
    },
    run: (mesh, options) => mesh.access.rotateSigningKey(options),
    text: () => 'Further tokens are signed with new keys.\n',
  }),
];
