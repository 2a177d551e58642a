/** Operations on claims of files and other resources, for users, scripts and the hooks of coding agents. */
import { argument, flag, milliseconds, option, requiredOption, text, timeout, words } from '../field.ts';
import { type Operation, operation } from '../operation.ts';
import { paint, table, until } from '../text.ts';
import { hold } from './locks.ts';

export const claim = operation({
  name: 'claim',
  summary: 'hold files while a command runs',
  input: {
    paths: argument('<paths...>', "files, folders or patterns, such as src/auth, 'docs/*.md' and port:3000", words),
    purpose: requiredOption('--purpose <text>', 'what others see when they want the same', text),
    agent: option('--agent <name>', 'for whom it is', text),
    owner: option('--owner <session>', 'claims of one owner never exclude each other', text),
    leaseMs: option('--lease <ms>', 'how long it stays held when this node dies (default 10000)', milliseconds),
    timeoutMs: timeout(),
    wait: option('--no-wait', 'only if all is free now; exit code 6 if not', flag),
  },
  async *run(mesh, { paths, ...options }, { signal }) {
    yield* hold(mesh, await mesh.coordination.claim(paths, { ...options, signal }), signal);
  },
});

export const claims: readonly Operation[] = [
  claim,
  operation({
    name: 'claims',
    isReading: true,
    summary: 'list claimed files and their holders',
    input: {
      overlapping: argument('[path]', 'only claims that have a path in common with it', text),
      timeoutMs: timeout(),
    },
    run: (mesh, input, { signal }) => mesh.coordination.claims({ ...input, signal }),
    text: (found, { nameOf }) =>
      found.length === 0
        ? `${paint.dim('No claim was found.')}\n`
        : table(
            ['PATHS', 'AGENT', 'PURPOSE', 'NODE', 'STATE', 'LEASE ENDS IN'],
            found.map(({ paths, agent = '–', purpose, node, token, until: end }) => {
              return [
                paths.join(' '),
                agent,
                purpose,
                nameOf(node),
                token === undefined ? 'waits' : 'held',
                until(end),
              ];
            }),
          ),
    outcome: (found) => (found.length === 0 ? 'noMatch' : undefined),
  }),
];
