/** Operations on the tokens of clients, and on who may be a member. Only the node's own user can change keys and members. */
import type { Permissions } from '../../base/access/access.ts';
import { QuorateError } from '../../base/errors.ts';
import { isNodeId } from '../../base/identity/node-id.ts';
import { argument, json, oneOf, option, text, wholeFrom } from '../field.ts';
import { findNode } from '../find-node.ts';
import { isFields } from '../json-form.ts';
import { type Operation, operation } from '../operation.ts';
import { networkKeyIn, readNetworkKey } from '../shell/network-key.ts';
import { users } from './users.ts';

const example = `'{"agents": ["chat/ada"]}'`;

const voted = 'This validator has voted. Run the same command on the others, until a quorum has.\n';
const excluded = `Excluded for good. Its holder can still join under a new id, so check 'quorate members' and change the key:
  quorate keygen --network --out new.key
  quorate access rotate-network-key new.key
The tokens that it signed have ended. If it was malicious, it may have signed as another node, so end all:
  quorate access rotate-signing-key --grace 0
`;

export const access: readonly Operation[] = [
  operation({
    name: 'access grant',
    access: 'administration',
    // So the token is not stored as the answer for a repeat.
    repeatable: (input) => input,
    summary: 'create a token for a client, and print it',
    input: {
      subject: argument('<subject>', 'the id of the user or service that the token is for', text),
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
    access: 'administration',
    summary: 'revoke all tokens of a user, or a single token',
    input: {
      subject: argument('[subject]', 'the user or service whose tokens to revoke', text),
      token: option('--token <token>', 'revoke only this token', json),
      work: option(
        '--work <what>',
        "'cancel' or 'keep' all open work of the user (default: cancel only queued actions)",
        oneOf('cancel', 'keep'),
      ),
    },
    run: (mesh, what) => mesh.access.revoke(what as { subject: string }),
    text: () => 'revoked\n',
  }),
  ...users,
  operation({
    name: 'access rotate-signing-key',
    access: 'local',
    summary: 'replace the keys that sign new tokens',
    input: {
      graceMs: option('--grace <ms>', 'how long existing tokens stay valid (default: until they expire)', wholeFrom(0)),
    },
    run: (mesh, options) => mesh.access.rotateSigningKey(options),
    text: () => 'Further tokens are signed with new keys.\n',
  }),
  operation({
    name: 'access exclude',
    access: 'local',
    summary: 'vote to exclude a member from the mesh permanently',
    input: {
      member: argument('<node>', 'the name or id of the member', text),
    },
    run: async (mesh, { member }) =>
      mesh.access.exclude(
        isNodeId(member) ? member : findNode(mesh, member, mesh.coordination.validators.list().validators),
      ),
    text: ({ state }) => (state === 'voted' ? voted : excluded),
  }),
  operation({
    name: 'access hosts',
    access: 'local',
    summary: 'vote to replace the hosts of a kind, if those that it names are lost',
    input: {
      kind: argument('<kind>', 'the kind of agents', text),
      hosts: argument('<nodes>', "the whole ids of its new hosts, with commas between them, or 'any'", text),
    },
    run: (mesh, { kind, hosts }) => mesh.access.assignHosts(kind, hosts === 'any' ? hosts : hosts.split(',')),
    text: ({ state }) =>
      state === 'voted'
        ? 'This validator has voted. Run the same command on the others within a day, until two thirds have.\n'
        : "The rule is in force. Give the kind's definition the same hosts.\n",
  }),
  operation({
    name: 'access rotate-network-key',
    access: 'local',
    summary: 'vote to give all running members a new network key',
    input: {
      // The command reads the file, since the node may have another directory or user.
      key: argument('<file>', "the new key, from 'quorate keygen --network --out FILE'", {
        schema: text.schema,
        parse: keyInFile,
        piped: (piped) => networkKeyIn(piped, 'standard input'),
      }),
    },
    run: (mesh, { key }) => mesh.access.rotateNetworkKey(key),
    text({ state, nodes, missed }, reader) {
      if (state === 'voted') return voted;
      const names = (ids: readonly string[]): string => ids.map((id) => reader.nameOf(id)).join(', ');
      const away = missed.length === 0 ? '' : `These were away, and must be started with it: ${names(missed)}.\n`;
      return `Only this key admits nodes now. These have it: ${names(nodes)}.\n${away}Put it into the configuration of every node.\n`;
    },
  }),
];

function keyInFile(file: string): string | undefined {
  if (!/^[0-9a-f]{64}$/i.test(file)) return readNetworkKey(file);
  const message = 'Give the file of the key, because other users can read arguments. Make another key for it.';
  throw new QuorateError('INVALID_ARGUMENT', message);
}
