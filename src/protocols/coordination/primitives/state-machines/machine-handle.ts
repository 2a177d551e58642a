/** The handles of user state machines, and the command by which a validator declares its machines. */
import * as v from 'valibot';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { decodePayload, encodePayload } from '../../../../base/encoding/codec.ts';
import { type ErrorData, QuorateError } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, maxValueBytes } from '../../../store/declare.ts';
import { encodedWithin, orderingArguments, otherVersion, readArguments, type Store } from '../../../store/store.ts';
import { topicOf } from './reducer.ts';
import { accepted, reasonIn } from './refusals.ts';
import type { AnyStateMachine, StateMachine, StateMachineDefinition, StateMachines } from './state-machines.ts';

export function stateMachinesOver({ client, nameOf, timeoutMs: defaultMs }: Store): StateMachines {
  return {
    stateMachine<CommandInput, Result, QueryInput, Answered>(
      definition: StateMachineDefinition<CommandInput, Result, QueryInput, Answered>,
    ): StateMachine<CommandInput, Result, QueryInput, Answered> {
      const { name, version } = definition;
      const isActive = (active: Value): true | undefined => (Number(active) >= version ? true : undefined);
      return {
        name,
        version,
        async submit(command, options) {
          checkCall('submit', orderingArguments, options);
          definition.checkCommand(command);
          const bytes = encodedWithin(maxValueBytes, 'A command', command, encodePayload);
          const answer = await client.submit({ kind: 'machines.submit', name, version, command: bytes }, options);
          return opened<Result>(answer, nameOf);
        },
        async query(query, options) {
          checkCall('query', readArguments, options);
          definition.checkQuery(query);
          const bytes = encodedWithin(maxValueBytes, 'A query', query, encodePayload);
          const answer = await client.query({ kind: 'machines.query', name, version, query: bytes }, options);
          return opened<Answered>(answer, nameOf);
        },
        async ready(options = {}) {
          checkCall('ready', orderingArguments, options);
          const { signal, timeoutMs = defaultMs } = options;
          const message = `State machine '${name}' version ${version} was not active within ${duration(timeoutMs)}: not all validators have declared it.`;
          await client.until<true>({
            topic: topicOf(name),
            fromEvent: (event) => isActive(v.is(eventSchema, event) ? event.version : 0),
            read: async (within) =>
              isActive(accepted(await client.query({ kind: 'machines.version', name }, { signal: within }))),
            signal,
            deadline: {
              afterMs: timeoutMs,
              error: () => new QuorateError('TIMED_OUT', message, { name, version, afterMs: timeoutMs }),
            },
          });
        },
      };
    },
  };
}

/**
 * Declares to the group which machines this validator has the code for. Call it at each start, and when this node
 * becomes a validator. Retries until it succeeds. Rejects with the reason of `signal`, or with `NOT_PERMITTED` if this
 * node is not a validator.
 */
export async function declareMachines(
  { client }: Pick<Store, 'client'>,
  definitions: readonly AnyStateMachine[],
  signal?: AbortSignal,
): Promise<void> {
  const machines = definitions.map(({ name, version }) => [name, version]);
  const persistence = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
  accepted(await client.repeat({ kind: 'machines.declare', machines }, persistence), {
    NOT_PERMITTED: () => 'Only validators declare state machines, and this node is not one.',
  });
}

type NameOf = Store['nameOf'];

const eventSchema = v.object({ version: v.number() });

/** Decodes a result, or throws its refusal. The type is not checked: every validator runs the definition's code. */
function opened<T>(answer: Answer, nameOf: NameOf): T {
  const bytes = accepted(answer, {
    STATE_MACHINE_MISSING: (data) => missing(data, nameOf),
    HANDLER_FAILED: (data) => {
      const why = data['reason'] === undefined ? data['message'] : reasonIn(data);
      return `State machine '${data['machine']}' refused this: ${data['name']}${why === '' ? '' : `: ${why}`}. Nothing was changed.`;
    },
    INVALID_ARGUMENT: ({ machine }) => `The validators' schema of state machine '${machine}' refused this.`,
  });
  const decoded = bytes instanceof Uint8Array ? decodePayload(bytes) : ({ ok: false } as const);
  if (decoded.ok) return decoded.value as T;
  throw otherVersion();
}

function missing({ name, version, active, waitingFor }: ErrorData, nameOf: NameOf): string {
  const now = active === undefined ? 'is not active yet' : `is active in version ${active} only`;
  const who =
    Array.isArray(waitingFor) && waitingFor.length > 0 ? ` Missing on: ${waitingFor.map(nameOf).join(', ')}.` : '';
  return `State machine '${name}' version ${version} ${now}: all validators must define it, in coordination.machines or by 'quorate up --load FILE'.${who}`;
}
