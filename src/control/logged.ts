/** Connects operations with the operations log. */

import { loggedVerb } from '../base/access/attribution.ts';
import { personPrefix } from '../base/access/owned-ids.ts';
import { attributionText } from '../base/checks/attribution.ts';
import { isQuorateError } from '../base/errors.ts';
import { notGranted } from './access/guard.ts';
import { flag, option, text } from './field.ts';
import type { Fields, Input, Operation, OperationContext } from './operation.ts';

const shortText = { ...text, schema: attributionText };
const attribution = {
  reason: option('--reason <text>', 'why, for the operations log', shortText),
  operator: option('--operator <name>', 'who asks, for the operations log (default: the user or the token)', shortText),
};

/** Returns the person whom a change is recorded for. `named` is the one that its request names. */
function operatorOf(named: string | undefined, { client, operator, isSignedIn }: OperationContext): string {
  if (client !== undefined) {
    if (named !== undefined) throw notGranted('A client with a grant acts as its subject. Leave out operator.');
    return personPrefix + client.subject;
  }
  if (isSignedIn && named !== undefined) throw notGranted(`This page acts as ${operator}. Leave out the other name.`);
  return named ?? operator ?? 'an HTTP client';
}

/** The fields of an answer to an approval. */
export const decisionFields = {
  reject: option('--reject', 'reject instead of approving', flag),
  by: option('--by <name>', 'who decides (default: the operator)', text),
  note: option('--note <text>', 'the reason for the decision', text),
};

/** A client decides as its subject, whatever name it gives. */
export function decisionOf({ reject, by, note }: Input<typeof decisionFields>, context: OperationContext) {
  return { approved: !reject, by: context.client?.subject ?? operatorOf(by, context), ...(note && { note }) };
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
      const name = loggedVerb(declared.name, Reflect.get(input, 'reject') === true);
      const record = (verb: string = name): Promise<void> => mesh.operationsLog.record({ verb, target, by, reason });
      const onError = async (error: unknown): Promise<never> => {
        const isUnknown = signal.aborted || isQuorateError(error, 'UNKNOWN_OUTCOME');
        if (isUnknown) await record(`${name} (outcome unknown)`);
        else if (isQuorateError(error) && Number(error.data['changed']) > 0) await record(`${name} (in part)`);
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
