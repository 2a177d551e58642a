/** For a server that reaches its node over the control socket, and acts for clients with tokens. The node checks them. */
import { once } from 'node:events';
import type { Need } from '../../base/access/access.ts';
import { errorForClient } from '../../base/access/redact.ts';
import { fairnessOf } from '../access/fairness.ts';
import { guarded } from '../access/guard.ts';
import { argument, json, oneOf, text, wholeFrom } from '../field.ts';
import { withoutInternals } from '../internal-names.ts';
import { type AccessCheck, checkInput, type Fields, type Input, type Operation, operation } from '../operation.ts';

type Check = AccessCheck<Input<Fields>>;
type Table = (name: string) => Operation;

const token = argument('<token>', 'of the client', json);

/**
 * An operation of the control socket needs what its form for HTTP does. The server chooses the owner of a claim, and
 * ends only what the same token has acquired.
 */
function forClients(name: string, named: Table): Operation {
  const under = (access: Operation['access']): Operation => ({ ...named(name), access });
  const only = (need: Need): Operation => under({ needs: () => [need] });
  if (name === 'agents') return under(named('agents list').access);
  if (name === 'claim') return under({ needs: (named('claims acquire').access as Check).needs });
  if (name === 'lock release') return only({ verb: 'hold', resource: 'locks', name: undefined });
  if (name === 'tasks take') return under(named('tasks lease').access);
  if (name === 'tasks update') return only({ verb: 'work', resource: 'tasks', name: undefined });
  if (name !== 'call') return named(name);
  // Only this form tells the agent the subject.
  const call = named('agents call');
  return { ...call, run: async (...given) => ((await call.run(...given)) as { readonly result: unknown }).result };
}

export const forGranted = (named: Table): readonly Operation[] => [
  operation({
    name: 'access enter',
    access: 'local',
    summary: "count a connection or request of a client until this is cancelled; fails when the client's token ends",
    input: {
      token,
      what: argument('<what>', 'the limit that it counts for', oneOf('connections', 'openRequests')),
      bytes: argument('<bytes>', 'the size of the request', wholeFrom(0)),
    },
    async *run(mesh, input, { signal }) {
      const client = await mesh.access.verify(String(input.token));
      const place = fairnessOf(mesh).enter(client, input.what);
      const ended = new AbortController();
      const unsubscribe = client.onEnd((error) => ended.abort(error));
      try {
        place.take(input.bytes);
        yield { subject: client.subject, limits: client.limits };
        const over = AbortSignal.any([signal, ended.signal]);
        if (!over.aborted) await once(over, 'abort');
        ended.signal.throwIfAborted();
      } finally {
        unsubscribe();
        place.leave();
      }
    },
  }),
  // A field in the frame would not do: a node that does not know it would run the request unchecked.
  operation({
    name: 'access ask',
    access: 'local',
    summary: 'run an operation within the grant of a client',
    input: { token, name: argument('<name>', 'of the operation', text), input: argument('<input>', 'its input', json) },
    async *run(mesh, { token: given, name, input }, context) {
      try {
        const client = await mesh.access.verify(String(given));
        const asked = guarded(withoutInternals(forClients(name, named)));
        const answer = asked.run(mesh, checkInput(asked, input), { ...context, client, operator: undefined });
        if (answer instanceof Promise) yield await answer;
        else yield* answer;
      } catch (error) {
        throw errorForClient(error);
      }
    },
  }),
];
