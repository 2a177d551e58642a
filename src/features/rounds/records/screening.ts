/** Checks a person's answer before it is given: by the asker's own schema, or in its absence by its JSON Schema. */
import { ignoring } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply } from '../../../protocols/store/store.ts';
import { decoded } from '../../../work/workflows/failures.ts';
import { accepted } from '../../../work/workflows/journal/refusals.ts';
import { screeningTopic } from '../validator/commands.ts';
import { type RoundView, type Screening, screeningSchema, screeningTicketSchema } from '../validator/replies.ts';
import { misfitOf } from './schemas.ts';

/** How long a person waits for the asker, whose hosts may be down. */
const patienceMs = 5_000;

interface PersonAnswer {
  readonly id: string;
  readonly subject: string;
  readonly value: Uint8Array;
}

/** Resolves with what is wrong with the answer, if anything. */
export async function screen(
  client: CommandClient,
  round: RoundView,
  answer: PersonAnswer,
  within: OrderingOptions,
): Promise<string | undefined> {
  if (!round.isChecked || round.end !== undefined) return undefined;
  const verdict = await verdictOfAsker(client, answer, within);
  if (verdict !== undefined)
    return verdict.misfit === undefined ? undefined : `does not fit its schema: ${verdict.misfit}`;
  if (round.schema === undefined) return undefined;
  const misfit = await misfitOf(await client.loadValue<object>(round.schema, within), decoded(answer.value));
  return misfit && `does not fit its schema: ${misfit}. The asker has not judged it, so its JSON Schema was applied`;
}

async function verdictOfAsker(
  client: CommandClient,
  answer: PersonAnswer,
  within: OrderingOptions,
): Promise<Screening | undefined> {
  const reply = await client.repeat({ kind: 'journal.screen', ...answer }, within);
  const begun = parseReply(screeningTicketSchema, accepted(reply));
  if (begun === 'needless') return {};
  if (begun === 'spent') return undefined;
  const query = { kind: 'rounds.screening', id: answer.id, subject: answer.subject, ticket: begun.ticket };
  // The other half of the time is for giving the answer.
  const afterMs = Math.min(patienceMs, begun.leftMs / 2, (within.timeoutMs ?? Number.POSITIVE_INFINITY) / 2);
  return client
    .until({
      topic: screeningTopic,
      key: `${begun.ticket}`,
      signal: within.signal,
      deadline: { afterMs, error: () => new QuorateError('TIMED_OUT', 'The asker has not judged the answer.') },
      async read(signal) {
        const screening = parseReply(screeningSchema, accepted(await client.query(query, { signal })));
        return screening.isPending ? undefined : screening;
      },
    })
    .catch(ignoring('TIMED_OUT'));
}
