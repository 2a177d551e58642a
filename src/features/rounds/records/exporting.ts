/** Writes an ended round to a file, with the certificates that prove it. */

import { referenceIn, valueBytes } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { proofOf } from '../../../work/homes/proving.ts';
import { decoded } from '../../../work/workflows/failures.ts';
import type { ParticipantView, RoundView } from '../validator/replies.ts';
import { chainOf, roundStatementSchema, withoutErrors } from '../validator/statement.ts';
import { type FileValue, fileFormat, fileValueOf } from './file-format.ts';
import { readDecisions, readParticipants } from './reading.ts';
import { isWithheldFrom, quotesErrorOf, type Reader } from './withholding.ts';

/**
 * The question, answers and decisions of an exported round together, since its file is one string. More is refused with
 * `PAYLOAD_TOO_LARGE`.
 * @limit Workflows
 */
const maxExportBytes = 64 << 20;

export async function exportRound(
  round: RoundView,
  homes: Homes,
  reader: Reader,
  within: OrderingOptions,
): Promise<string> {
  const { id, run, question, schema, verdict } = round;
  const home = await homes.find(run, within);
  const { client } = home.store;
  if (!round.isFinal) {
    const text = `The round '${id}' is still open, or its answers are being checked. Export it when it has ended.`;
    throw new QuorateError('NOT_SETTLED', text, { id });
  }
  const [participants, recorded] = await Promise.all([
    readParticipants(client, { id }, within),
    readDecisions(client, id, within),
  ]);
  requireRoom(id, [question, schema, verdict, ...recorded, ...participants.map(({ value }) => value)]);

  const isSecret = (one: ParticipantView): boolean => isWithheldFrom(reader, siteOf(one, homes));
  const failed = participants.flatMap((one, index) => (one.state === 'failed' && isSecret(one) ? index : []));
  const withheld = failed.length > 0 ? failed : undefined;
  const seats = withoutErrors(participants, withheld ?? []);
  const decisions = await beforeFirstQuote(client, recorded, participants.filter(isSecret), within);

  const query = { kind: 'rounds.statement', id, decisions: decisions.length, ...(withheld && { withheld }) };
  const certificate = await client.certify(query, within);
  const statement = parseReply(roundStatementSchema, decoded(certificate.statement));
  if (chainOf(seats) !== statement.seats) {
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
    proof: await proofOf(homes.hasRoot ? homes.root : home, { home, name: run, certificate }, within),
  };
  return `${JSON.stringify(file, undefined, 2)}\n`;
}

/** A participant's key shows that it was at a site, even if that is no longer linked. */
function siteOf({ agent, key }: ParticipantView, homes: Homes): string | undefined {
  if (agent === undefined) return undefined;
  return key === undefined ? homes.linkOf(agent) : agent.split('/')[1];
}

/** A statement covers the first decisions, so a file ends before one that quotes a secret error. */
async function beforeFirstQuote(
  client: CommandClient,
  decisions: readonly Uint8Array[],
  secret: readonly ParticipantView[],
  within: OrderingOptions,
): Promise<readonly Uint8Array[]> {
  if (secret.length === 0) return decisions;
  const loaded = await Promise.all(decisions.map((decision) => client.loadValue(decision, within)));
  const first = loaded.findIndex((decision) => quotesErrorOf(secret, decision));
  return first === -1 ? decisions : decisions.slice(0, first);
}

function requireRoom(id: string, values: readonly (Uint8Array | undefined)[]): void {
  const bytes = values.reduce((total, value) => total + (value === undefined ? 0 : valueBytes(value)), 0);
  if (bytes <= maxExportBytes) return;
  const text = `The values of the round '${id}' have ${bytes} bytes, and a file takes ${maxExportBytes}. Read them with rounds.get.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { id, bytes, limit: maxExportBytes });
}
