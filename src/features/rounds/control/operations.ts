/** Rounds, for operators and for the people whom they ask. */
import * as v from 'valibot';
import type { Principal } from '../../../base/access/access.ts';
import { QuorateError } from '../../../base/errors.ts';
import { printableJson } from '../../../base/reporting/printable.ts';
import { demand } from '../../../control/access/guard.ts';
import { notInvited } from '../../../control/access/participants.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, json, oneOf, option, text, timeout, wholeFrom } from '../../../control/field.ts';
import { needs, type Operation, operation } from '../../../control/operation.ts';
import { lacking, maxListed, without } from '../../../control/operations/listing.ts';
import { type RoundStatus, readRound } from '../../../control/overview/rounds.ts';
import { list, nothing } from '../../../control/replies.ts';
import type { Mesh } from '../../../node/mesh.ts';
import type { HomeRounds } from '../records/home-rounds.ts';
import { forGuests } from '../records/withholding.ts';
import { answering, auditOf, listingRounds, maySee, readerOf, withOwnAnswer } from './access.ts';
import * as replies from './replies.ts';
import { id, roundPage } from './round-page.ts';
import { describeRound, describeRounds } from './round-text.ts';

const timeoutMs = timeout();
const as = option('--as <subject>', "the person who answers (default: the token's subject)", text);

const operations: readonly Operation[] = [
  operation({
    name: 'rounds list',
    access: listingRounds,
    reply: list(replies.roundSummary),
    isReading: true,
    isDefault: true,
    summary: 'list the rounds, newest first',
    input: {
      as: option('--as <subject>', "only open rounds that wait for this person (default: the token's subject)", text),
      run: option('--run <id>', 'only the rounds of this run', text),
      state: option('--state <state>', 'only open or ended rounds', oneOf('open', 'ended')),
      limit: option('--limit <n>', 'maximum number of rounds (default 100)', wholeFrom(1)),
      without,
      timeoutMs,
    },
    async run(mesh, { as: subject, without: homes, limit = 100, ...options }, { signal, client }) {
      const asked = { ...options, subject, signal };
      if (client === undefined || subject === undefined)
        return lacking(homes, (onAbsent) => mesh.rounds.list({ ...asked, limit, onAbsent }));
      // A site that is offline must not keep a person from the rounds that they can answer.
      const isNeeded = (home: string): boolean => home === (client.home ?? '');
      const open = await lacking(homes, (report) =>
        mesh.rounds.list({ ...asked, limit: maxListed, onAbsent: (home) => isNeeded(home) && report(home) }),
      );
      return open.filter(({ id: name }) => client.may({ verb: 'read', resource: 'rounds', name })).slice(0, limit);
    },
    text: describeRounds,
  }),
  operation({
    name: 'rounds show',
    access: {
      ...needs('read', 'rounds', 'id'),
      help: '`read` on `rounds` for `id`, and `audit` for the answers of others and the decisions',
      shownTo: withOwnAnswer,
    },
    reply: replies.round,
    isReading: true,
    summary: 'show the question and who is missing, and after the end the answers and the outcome',
    input: { id, timeoutMs },
    run: (mesh, { id: wanted, ...options }, { signal, client }) =>
      roundFor(client, mesh, wanted, { ...options, signal }),
    text: (round) => describeRound(round),
  }),
  operation({
    name: 'rounds answer',
    access: answering,
    reply: nothing,
    repeatable: (input) => input,
    summary: "give a person's answer, which is final",
    largeField: 'value',
    input: { id, value: argument('<value>', 'JSON, or plain text', json), as, timeoutMs },
    check({ value }) {
      if (value !== undefined) return;
      const fields = { value: 'is required' };
      throw new QuorateError('INVALID_ARGUMENT', 'The answer has no value. Give one, or abstain.', { fields });
    },
    run: (mesh, { id: wanted, value, as: who, ...options }, { signal }) =>
      mesh.rounds.answer(wanted, value, { ...options, subject: personIn(who), signal }),
    text: (_, __, input) => `${input.as} has answered.\n`,
  }),
  operation({
    name: 'rounds abstain',
    access: answering,
    reply: nothing,
    repeatable: (input) => input,
    summary: 'let a person abstain, which is final',
    input: { id, as, timeoutMs },
    run: (mesh, { id: wanted, as: who, ...options }, { signal }) =>
      mesh.rounds.answer(wanted, undefined, { ...options, subject: personIn(who), signal }),
    text: (_, __, input) => `${input.as} has abstained.\n`,
  }),
  operation({
    name: 'rounds export',
    help: `
Anybody who knows the id of the mesh can check the file, without a node:
  quorate rounds export review-7/round-1 > round.json
  quorate verify round.json --mesh ID`,
    access: { ...needs('read', 'rounds', 'id'), help: '`read` and `audit` on `rounds` for `id`' },
    acrossLinks: ['id'],
    reply: v.object({ file: v.string() }),
    isReading: true,
    summary: "print an ended round with the validators' signatures",
    input: { id, timeoutMs },
    async run(mesh, { id: wanted, ...options }, { signal, client }) {
      if (client !== undefined) {
        demand(client, auditOf(client, wanted));
        await roundFor(client, mesh, wanted, { ...options, largeValues: false, signal });
      }
      return {
        file: await (mesh.rounds as HomeRounds).exportFor(readerOf(client, wanted), wanted, { ...options, signal }),
      };
    },
    isVerbatim: true,
    text: ({ file }) => `${printableJson(file).trimEnd()}\n`,
  }),
  ...roundPage,
];

export const rounds: CommandGroup = {
  name: 'rounds',
  summary: 'show, answer and export the rounds that runs ask',
  section: 'work',
  operations,
};

async function roundFor(
  client: Principal | undefined,
  mesh: Mesh,
  wanted: string,
  options: Parameters<typeof readRound>[2],
): Promise<RoundStatus> {
  const round = await readRound(mesh, wanted, options);
  if (client !== undefined && !(await maySee(client, round, mesh))) throw notInvited();
  return readerOf(client, wanted).isGuest ? forGuests(round) : round;
}

/** The node's own token and the command line have no subject. */
function personIn(subject: string | undefined): string {
  if (subject !== undefined) return subject;
  const why = 'must name the subject of a person';
  throw new QuorateError('INVALID_ARGUMENT', `It is not clear who answers: --as ${why}.`, { fields: { as: why } });
}
