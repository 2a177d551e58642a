/** Operations on claims of files and other resources, for users, scripts and the hooks of coding agents. */

import { argument, flag, milliseconds, option, requiredOption, text, timeout, words } from '../field.ts';
import { listed, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';
import { paint, table, until } from '../text.ts';
import { hold } from './locks.ts';

export const claim = operation({
  name: 'claim',
  access: 'local',
  summary: 'claim files while a command runs',
  input: {
    paths: argument('<paths...>', "files, folders or patterns, such as src/auth, 'docs/*.md' and port:3000", words),
    purpose: requiredOption('--purpose <text>', 'the reason, shown to others who want the same paths', text),
    agent: option('--agent <name>', 'the agent that the claim is for', text),
    owner: option('--owner <session>', 'claims with the same owner never conflict', text),
    leaseMs: option('--lease <ms>', 'how long the claim stays held if the node dies (default 10000)', milliseconds),
    timeoutMs: timeout(),
    wait: option('--no-wait', 'do not wait; exit code 6 if any path is taken', flag),
  },
  async *run(mesh, { paths, ...options }, { signal }) {
    yield* hold(mesh, await mesh.coordination.claim(paths, { ...options, signal }), signal);
  },
});

export const listClaims = operation({
  name: 'claims',
  access: listed('locks', 'paths'),
  reply: replies.list(replies.claim),
  isReading: true,
  summary: 'list claimed files and their holders',
  input: {
    overlapping: argument('[path]', 'only claims that overlap this path', text),
    timeoutMs: timeout(),
  },
  run: (mesh, input, { signal }) => mesh.coordination.claims({ ...input, signal }),
  text: (found, { nameOf }) =>
    found.length === 0
      ? `${paint.dim('No claim was found.')}\n`
      : table(
          ['PATHS', 'AGENT', 'PURPOSE', 'NODE', 'STATE', 'LEASE ENDS IN'],
          found.map(({ paths, agent = '–', purpose, node, token, until: end }) => {
            return [paths.join(' '), agent, purpose, nameOf(node), token === undefined ? 'waits' : 'held', until(end)];
          }),
        ),
  outcome: (found, { overlapping }) => (overlapping !== undefined && found.length === 0 ? 'noMatch' : undefined),
});

export const claims: readonly Operation[] = [claim, listClaims];
