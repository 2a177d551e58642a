/** Verifies an exported round from the id of its mesh alone: no network, no node, no clock. */
import * as v from 'valibot';
import { attempt } from '../../../base/catching.ts';
import { checkCall, custom } from '../../../base/checks/arguments.ts';
import { encodeHeld, encodeLarge } from '../../../base/encoding/codec.ts';
import { decodeText, withoutMark } from '../../../base/encoding/text.ts';
import { encodeReference, referenceIn } from '../../../base/encoding/value-reference.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { atOnce } from '../../../base/runtime/slices.ts';
import { anchorIdSchema } from '../../../protocols/store/certificates/anchor-id.ts';
import { cut } from '../../../protocols/store/store.ts';
import { unproved, verifyProof } from '../../../work/homes/proof.ts';
import { decoded } from '../../../work/workflows/failures.ts';
import type { Round, RoundAnswer, RoundDecision, RoundSeat, RoundStatus } from '../api/round.ts';
import { builtInRule } from '../rules/built-in.ts';
import { parseRoundId } from '../validator/commands.ts';
import { digestOfValue, extendChain, roundStatementSchema } from '../validator/statement.ts';
import { answersOf, correctionsIn, participantOf, roundOf } from './answers.ts';
import { type FileValue, fileFormat, fileSchema, fileValueOf, plainJson, type RoundFile } from './file-format.ts';
import { confirmKeys, requireSignatures } from './site-signatures.ts';

export interface VerifyRoundOptions {
  /** The `meshId` of `mesh.status()`. Get it from the operators, never from the file. Undefined is refused. */
  readonly mesh: string | undefined;
  /** For a round from a home that was restored: the id of its new group, `mesh.homes.at(name).validators.list().group`. */
  readonly home?: string | undefined;
  /** An anchor of the mesh from before the export (`quorate validators`). Former validators then cannot forge the file. */
  readonly anchor?: string | undefined;
  /** Like `anchor`, for the validators of the round's home. */
  readonly homeAnchor?: string | undefined;
  /**
   * The keys of partners, by the names of their sites. Get each from its owner, never from the hub. The round must have
   * asked each of these sites, and their answers count only as they have signed them.
   */
  readonly keys?: Readonly<Record<string, string>> | undefined;
}

export interface VerifiedDecision extends RoundDecision {
  /** False if the rule is not built in. The outcome is then only the asker's claim. */
  readonly isRecomputed: boolean;
}

/** A round that was read from a verified file. */
export interface VerifiedRound<Answer = unknown>
  extends Round<Answer>,
    Pick<RoundStatus, 'run' | 'question' | 'schema' | 'openedAt' | 'deadlineAt'> {
  readonly endedAt: number;
  /** The answers that the asker's schema has changed or refused, as they were given. `seat` is the index in `answers`. */
  readonly altered: readonly { readonly seat: number; readonly original: RoundAnswer }[];
  /** The number of people whose data has been erased. They are `gone`, although the asker may have counted them. */
  readonly erased: number;
  /** Every answer was fixed before any confirmed one left its site. */
  readonly isSealed: boolean;
  /** The participants that are not at a site in `keys`. Their answers rest on the word of the mesh. */
  readonly unconfirmed: readonly RoundSeat[];
  readonly decisions: readonly VerifiedDecision[];
  /** The home whose validators have signed, unless those of the root have. */
  readonly home?: string;
  readonly signers: readonly NodeId[];
  /** The number of changes of those validators since their founders. */
  readonly epoch: number;
}

const groupId = (problem: string) =>
  v.pipe(v.string(problem), v.trim(), v.toLowerCase(), v.regex(/^[0-9a-f]{64}$/, problem));

/** Checks the option `keys`. A Map or an undefined key is refused, since it would silently turn off a site's check. */
function problemWithKeys(given: unknown): string | undefined {
  if (typeof given !== 'object' || given === null || Symbol.iterator in given)
    return 'must be an object with a key for the name of each site';
  const [site] = Object.entries(given).find(([, key]) => !isNodeId(key)) ?? [];
  return site === undefined ? undefined : `must have the whole key of '${site}' (12D3KooW…), which its owner can print`;
}

const verifyArguments = v.object({
  file: v.union([v.string(), v.instance(Uint8Array)], 'must be the text or the bytes of an exported round'),
  mesh: groupId("must be the id of the mesh, not its name: the 64 hexadecimal digits that 'quorate status' shows"),
  home: v.optional(groupId("must be the id of the home's group, not its name: 'quorate validators' shows it there")),
  anchor: v.optional(anchorIdSchema),
  homeAnchor: v.optional(anchorIdSchema),
  keys: v.optional(custom<Record<string, string>>(problemWithKeys), {}),
});

/**
 * Verifies the content of a file from `mesh.rounds.export`, and recomputes each decision of a built-in rule. Bytes must
 * be UTF-8.
 *
 * Throws `CERTIFICATE_INVALID`. Its `data.reason` is `changed` if the content is not what was signed, `other-outcome` if
 * a decision does not follow from the answers, `forged` if a site has not signed its answer, `other-key` or `not-asked`
 * if the round does not fit `keys`, or one of those of `verifyCertificate`.
 *
 * @example
 * const round = verifyRound(await readFile('round.json'), { mesh: meshId });
 * const { winner } = round.decide(schulze());
 */
export function verifyRound<Answer = unknown>(
  file: string | Uint8Array,
  options: VerifyRoundOptions,
): VerifiedRound<Answer> {
  const ids = checkCall('verifyRound', verifyArguments, options, { file });
  const content = parse(typeof file === 'string' ? withoutMark(file) : decodeText(file, 'the file of the round'));
  const { id, name, end, strict, openedAt, deadlineAt, endedAt } = content;
  const run = parseRoundId(id)?.run;
  if (run === undefined) throw changed('id');
  const { query, statement, signers, epoch, home } = verifyProof(content.proof, ids, run);
  if (!v.is(v.object({ kind: v.literal('rounds.statement') }), query) || !v.is(roundStatementSchema, statement)) {
    throw unproved('malformed', 'its certificate is not that of a round');
  }
  requireSigned(content, statement);

  const participants = content.seats.map((one) => ({ ...one, value: one.value && bytesOf(one.value) }));
  const confirmed = confirmKeys(participants, new Map(Object.entries(ids.keys)));
  requireSignatures(content, bytesOf(content.question), participants);
  // A hub could otherwise forge an answer by claiming that its schema has changed it.
  const corrections = correctionsIn(content.verdict && bytesOf(content.verdict)).map((one) =>
    confirmed[one.seat] ? { ...one, value: undefined } : one,
  );
  const ended = { id, end, strict, seats: participants, verdict: encodeLarge('The verdict', corrections) };
  const round = roundOf<Answer>(name, { ...ended, warns: true });
  const unwarned = roundOf(name, ended);
  const altered = answersOf({ seats: participants })
    .map((original, seat) => ({ seat, original }))
    .filter(({ seat, original }) => Buffer.compare(encodeHeld(original), encodeHeld(round.answers[seat])) !== 0);
  const erased = participants.filter(({ why }) => why === 'erased').length;
  return Object.assign(round, {
    run,
    question: decoded(bytesOf(content.question)),
    schema: content.schema && decoded(bytesOf(content.schema)),
    openedAt,
    deadlineAt,
    endedAt,
    decisions: content.decisions.map((decision) => recompute(decoded(bytesOf(decision)), round, unwarned)),
    altered,
    erased,
    isSealed: content.sealed === true,
    unconfirmed: participants.filter((_, index) => !confirmed[index]).map(participantOf),
    ...(home !== undefined && { home }),
    signers,
    epoch,
  });
}

function parse(text: string): RoundFile {
  const json: unknown = attempt(() => JSON.parse(text), SyntaxError);
  if (json === undefined) throw unproved('malformed', 'it is not JSON. Pass the whole content, and not a path');
  const parsed = v.safeParse(fileSchema, json, { abortEarly: true });
  if (parsed.success) return parsed.output;
  const field = v.getDotPath(parsed.issues[0]) ?? 'format';
  const otherFormat = `its format is not '${fileFormat}', so it is not an exported round, or needs a later release`;
  throw unproved('malformed', field === 'format' ? otherFormat : `its field '${field}' is malformed`);
}

const changed = (field: string): Error => unproved('changed', `its field '${field}' is not what the validators signed`);

const bytesOf = ({ cbor }: FileValue): Uint8Array => new Uint8Array(Buffer.from(cbor, 'base64'));

function requireSigned(
  { format: _, proof: __, ...content }: RoundFile,
  signed: Readonly<Record<string, unknown>>,
): void {
  const statement = {
    ...content,
    hub: content.hub,
    sealed: content.sealed,
    strict: content.strict,
    question: digestOf(content.question, 'question'),
    schema: digestOf(content.schema, 'schema'),
    seats: content.seats.reduce((chain, one, at) => extendChain(chain, one, digestOf(one.value, `seats.${at}`)), ''),
    verdict: digestOf(content.verdict, 'verdict'),
    decisions: content.decisions.map((decision, at) => digestOf(decision, `decisions.${at}`)),
  };
  for (const [field, value] of Object.entries(statement)) {
    if (!isSameJson(value, signed[field])) throw changed(field);
  }
}

/** Returns the digest of a value's bytes. Throws if its readable JSON differs from them, since people read only that. */
function digestOf(value: FileValue | undefined, field: string): string | undefined {
  if (value === undefined) return undefined;
  const bytes = bytesOf(value);
  if (bytes.length === 0 || !isSameJson(value, fileValueOf(bytes, value.chunked === true))) throw changed(field);
  if (value.chunked) return digestOfValue(encodeReference(atOnce(cut(bytes)).reference));
  // A reference has the digest of its value, so it would let a file withhold a large answer.
  if (referenceIn(bytes) !== undefined) throw changed(field);
  return digestOfValue(bytes);
}

/** Compares two JSON values without regard to the order of keys, which formatters change. */
function isSameJson(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return a === b;
  const fields = Object.entries(a);
  if (Array.isArray(a) !== Array.isArray(b) || fields.length !== Object.keys(b).length) return false;
  return fields.every(([name, field]) => Object.hasOwn(b, name) && isSameJson(field, Reflect.get(b, name)));
}

const decisionSchema = v.object({
  rule: v.string(),
  options: v.optional(v.unknown()),
  outcome: v.looseObject({ reason: v.string() }),
});

function recompute(decision: unknown, round: Round, unwarned: Round): VerifiedDecision {
  if (!v.is(decisionSchema, decision)) throw unproved('malformed', 'one of its decisions cannot be read');
  // Options that no built-in rule takes belong to a user's rule of that name, or to a later release.
  const rule = attempt(() => builtInRule({ name: decision.rule, options: decision.options }), 'INVALID_ARGUMENT');
  if (rule === undefined) return { ...decision, isRecomputed: false };
  // A decision of 0.4.0 keeps its wording.
  const plain = unwarned.decide(rule);
  const outcome = plain.reason === decision.outcome.reason ? plain : round.decide(rule);
  if (isSameJson(resultOf(decision.outcome), resultOf({ ...outcome })))
    return { ...decision, outcome, isRecomputed: true };
  throw unproved('other-outcome', `its answers are genuine, but ${rule.name} does not give the recorded outcome`);
}

/** Leaves out the texts of an outcome, which another release may word differently. */
const resultOf = ({ winner, winners, ranking, scores, median }: Readonly<Record<string, unknown>>): unknown =>
  plainJson([winner, winners, ranking, scores, median]);
