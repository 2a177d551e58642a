/** Barriers for applications and people. The command for operators is in `barrier.ts`. */

import * as v from 'valibot';
import { invited } from '../../base/access/invited.ts';
import type { Mesh } from '../../node/mesh.ts';
import { inviteeOf, notInvited, speakerOf, takingPart } from '../access/participants.ts';
import { argument, option, parseJson, text, timeout, wholeFrom } from '../field.ts';
import { needs, type Operation, type OperationContext, operation } from '../operation.ts';
import * as replies from '../participant-replies.ts';
import { nothing } from '../replies.ts';
import { barrier } from './barrier.ts';

const participants = { schema: v.array(invited, 'must be a list'), parse: parseJson };
const id = argument('<id>', 'the id of the barrier', text);
const { onLost, minimum, deadlineMs } = barrier.input;
const usualWaitMs = 3_600_000;

async function join({ coordination }: Mesh, wanted: string, { client, signal }: OperationContext) {
  const joined = await coordination.barrier({ id: wanted, create: false, signal });
  const invitee = inviteeOf(client, 'barriers', wanted);
  if (invitee !== undefined && !joined.participants?.includes(invitee)) throw notInvited();
  return joined;
}

export const barriers: readonly Operation[] = [
  operation({
    name: 'barriers open',
    access: needs('manage', 'barriers', 'id'),
    reply: nothing,
    repeatable: (input) => input,
    summary: 'create a barrier, unless it exists with these terms; it is removed after an hour without arrivals',
    input: {
      id,
      participants: argument('<participants>', 'agents by id, and people as { subject }', participants),
      onLost,
      minimum,
      deadlineMs,
      timeoutMs: timeout(),
    },
    run: async ({ coordination }, terms, { signal }) => void (await coordination.barrier({ ...terms, signal })),
  }),
  operation({
    name: 'barriers arrive',
    access: takingPart('arrive', 'barriers'),
    reply: replies.passage,
    // Without a generation, a repeat could count as the arrival at the next one.
    repeatable: (input) => (input.generation === undefined ? undefined : input),
    summary: 'arrive at a barrier, and wait for the others; a person who leaves has still arrived',
    input: {
      id,
      generation: option(
        '--generation <n>',
        'the generation of the status; with it, a repeat gets the outcome of that generation',
        wholeFrom(1),
      ),
      as: option('--as <participant>', "who arrives (default: the token's subject)", text),
      timeoutMs: timeout(String(usualWaitMs)),
    },
    async run(mesh, { id: wanted, as, ...options }, context) {
      const joined = await join(mesh, wanted, context);
      return joined.arrive({ timeoutMs: usualWaitMs, ...options, as: speakerOf(as), signal: context.signal });
    },
  }),
  operation({
    name: 'barriers status',
    access: needs('read', 'barriers', 'id'),
    reply: replies.barrierStatus,
    isReading: true,
    summary: 'read who has arrived at a barrier, and who is missing',
    input: { id, timeoutMs: timeout() },
    run: async (mesh, { id: wanted, ...options }, context) =>
      (await join(mesh, wanted, context)).status({ ...options, signal: context.signal }),
  }),
];
