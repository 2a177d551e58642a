/** Writes an ended round to a file, with the certificates that prove it. */
import { referenceIn, valueBytes } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import { proofOf } from '../../../work/homes/proving.ts';
import { decoded } from '../../../work/workflows/failures.ts';
import type { RoundView } from '../validator/replies.ts';
import { digestOfValue, extendChain, roundStatementSchema } from '../validator/statement.ts';
import { type FileValue, fileFormat, fileValueOf } from './file-format.ts';
import { readDecisions, readParticipants } from './reading.ts';

/**
 * The question, answers and decisions of an exported round together, since its file is one string. More is refused with
 * `PAYLOAD_TOO_LARGE`.
 * @limit Workflows
 */
const maxExportBytes = 64 << 20;

export async function exportRound(round: RoundView, home: Home, root: Home, within: OrderingOptions): Promise<string> {
  const { id, run, question, schema, verdict } = round;
  const { client } = home.store;
  if (!round.isFinal) {
    const text = `The round '${id}' is still open, or its answers are being checked. Export it when it has ended.`;
    throw new QuorateError('NOT_SETTLED', text, { id });
  }
  const [seats, decisions] = await Promise.all([
    readParticipants(client, { id }, within),
    readDecisions(client, id, within),
  ]);
  requireRoom(id, [question, schema, verdict, ...decisions, ...seats.map(({ value }) => value)]);

  const certificate = await client.certify({ kind: 'rounds.statement', id, decisions: decisions.length }, within);
  const statement = parseReply(roundStatementSchema, decoded(certificate.statement));
  const chain = seats.reduce((before, one) => extendChain(before, one, one.value && digestOfValue(one.value)), '');
  if (chain !== statement.seats) {
    throw new QuorateError('CONFLICT', `The round '${id}' changed while it was read. Export it again.`, { id });
  }

  const load = async (stored: Uint8Array | undefined): Promise<FileValue | undefined> =>
    stored && fileValueOf(await client.load(stored, within), referenceIn(stored) !== undefined);
  // The file holds what the validators have signed, with the values in place of their digests.
  const file = {
    format: fileFormat,
    ...statement,
    question: await load(question),
    schema: await load(schema),
    seats: await Promise.all(seats.map(async ({ run: _, value, ...one }) => ({ ...one, value: await load(value) }))),
    verdict: await load(verdict),
    decisions: await Promise.all(decisions.map(load)),
    proof: await proofOf(root, { home, name: run, certificate }, within),
  };
  return `${JSON.stringify(file, undefined, 2)}\n`;
}

function requireRoom(id: string, values: readonly (Uint8Array | undefined)[]): void {
  const bytes = values.reduce((total, value) => total + (value === undefined ? 0 : valueBytes(value)), 0);
  if (bytes <= maxExportBytes) return;
  const text = `The values of the round '${id}' have ${bytes} bytes, and a file takes ${maxExportBytes}. Read them with rounds.get.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { id, bytes, limit: maxExportBytes });
}
