/** Connects operations with the operations log. */

import { personPrefix } from '../base/access/owned-ids.ts';
import { attributionText } from '../base/checks/attribution.ts';
import { isQuorateError } from '../base/errors.ts';
import { notGranted } from './access/guard.ts';
import { option, text } from './field.ts';
import type { Fields, Input, Operation, OperationContext } from './operation.ts';

const shortText = { ...text, schema: attributionText };
const attribution = {
  reason: option('--reason <text>', 'why, for the operations log', shortText),
  operator: option('--operator <name>', 'who asks, for the operations log (default: the user or the token)', shortText),
};

function operatorOf(named: string | undefined, { client, operator }: OperationContext): string {
  if (client === undefined) return named ?? operator ?? 'an HTTP client';
  if (named !== undefined) throw notGranted('A client with a grant acts as its subject. Leave out operator.');
  return personPrefix + client.subject;
}

/** Adds `--reason` and `--operator`, which `run` gets in its context. It is for a change that records itself. */
export function attributed<Of extends Fields, Answer>(declared: Operation<Of, Answer>): Operation<Of, Answer> {
  return {
    ...declared,
    input: { ...declared.input, ...attribution },
    run(mesh, given, context) {
      const { reason, operator, ...input } = given as Input<typeof attribution>;
      return declared.run(mesh, input as Input<Of>, {
        ...context,
        // Reading the facts starts their gathering.
        get facts() {
          return context.facts;
        },
        operator: operatorOf(operator, context),
        reason,
      });
    },
  };
}

/**
 * Records each run of an operation that has succeeded, or may have. One that fails after a part of its items says how
 * many with `changed` in the data of its error. `targetOf` returns undefined for no entry.
 */
export function logged<Of extends Fields, Answer>(
  declared: Operation<Of, Answer>,
  targetOf: (input: Input<Of>) => string | undefined,
): Operation<Of, Answer> {
  return attributed({
    ...declared,
    run(mesh, input, context) {
      const answers = declared.run(mesh, input, context);
      const target = Reflect.get(input, 'dryRun') === true ? undefined : targetOf(input);
      if (target === undefined) return answers;
      const { operator: by, reason, signal } = context;
      const record = (verb = declared.name): Promise<void> => mesh.operationsLog.record({ verb, target, by, reason });
      const onError = async (error: unknown): Promise<never> => {
        const isUnknown = signal.aborted || isQuorateError(error, 'UNKNOWN_OUTCOME');
        if (isUnknown) await record(`${declared.name} (outcome unknown)`);
        else if (isQuorateError(error) && Number(error.data['changed']) > 0) await record(`${declared.name} (in part)`);
        throw error;
      };
      const recorded = <T>(first: Promise<T>): Promise<T> => first.then((one) => record().then(() => one), onError);
      return answers instanceof Promise ? recorded(answers) : afterFirst(answers, recorded);
    },
  });
}

/** The first reply shows that a streamed change was accepted. Its caller may be gone long before its end. */
async function* afterFirst<Answer>(
  answers: AsyncGenerator<Answer, void>,
  recorded: <T>(first: Promise<T>) => Promise<T>,
): AsyncGenerator<Answer, void> {
  try {
    const first = await recorded(answers.next());
    if (first.done) return;
    yield first.value;
    yield* answers;
  } finally {
    await answers.return();
  }
}
