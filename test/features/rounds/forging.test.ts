/** A dishonest hub changes a sealed round, and certifies the result. In it, acme has voted no, and two others yes. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { Value } from '../../../src/base/value.ts';
import { certificateToJson, verifyRound } from '../../../src/certificates.ts';
import { type FileValue, fileValueOf, type RoundFile } from '../../../src/features/rounds/records/file-format.ts';
import { digestOfValue, extendChain } from '../../../src/features/rounds/validator/statement.ts';
import { localGroupId, statementBytes } from '../../../src/protocols/store/certificates/certificate.ts';

const genuine: RoundFile = JSON.parse(readFileSync(new URL('../../cli/sealed-round-1.json', import.meta.url), 'utf8'));
const keys = Object.fromEntries(genuine.seats.map(({ agent, key }) => [agent?.split('/')[1], key]));
const hub = createIdentity(new Uint8Array(32));
const group = localGroupId(hub.id);
const mesh = Buffer.from(group).toString('hex');

const filed = (value: Value): FileValue => fileValueOf(encodeValue(value), false);
const digestOf = (value?: FileValue) => value && digestOfValue(Buffer.from(value.cbor, 'base64'));

function certified(change: Partial<RoundFile>): string {
  const { proof: _, ...file } = { ...genuine, decisions: [], ...change };
  const query = encodeValue({ kind: 'rounds.statement' });
  const statement = encodeValue({
    ...file,
    question: digestOf(file.question),
    schema: undefined,
    verdict: digestOf(file.verdict),
    seats: file.seats.reduce((chain, seat) => extendChain(chain, seat, digestOf(seat.value)), ''),
    decisions: file.decisions.map(digestOf),
  });
  const signatures = [{ validator: hub.id, signature: hub.sign(statementBytes(group, 0, query, statement)) }];
  const certificate = certificateToJson({ group, epoch: 0, query, statement, signatures, succession: [] });
  return JSON.stringify({ ...file, proof: { root: { founders: { local: hub.id }, certificate } } });
}

const ofAcme = (change: object) => ({
  seats: genuine.seats.map((seat, at) => (at === 0 ? { ...seat, ...change } : seat)),
});
const unsigned = genuine.seats.map(({ agent, weight, state }) => ({ agent, weight, state, value: filed(true) }));

it.each<[string, Partial<RoundFile>, string]>([
  ['another answer', ofAcme({ value: filed(true) }), 'forged'],
  ['an answer that is called an abstention', ofAcme({ state: 'abstained' }), 'forged'],
  ['a stripped signature', ofAcme({ signature: undefined }), 'forged'],
  ['a stripped seal', ofAcme({ seal: undefined }), 'forged'],
  ['another salt', ofAcme({ salt: '0'.repeat(64) }), 'forged'],
  ['another weight', ofAcme({ weight: 0.1 }), 'forged'],
  ['another set', ofAcme({ state: 'late', commitment: undefined }), 'forged'],
  ['a swapped key', ofAcme({ key: hub.id }), 'other-key'],
  ['no keys at all', { seats: unsigned, hub: undefined, sealed: undefined }, 'forged'],
  ['a seat fewer', { seats: genuine.seats.slice(1) }, 'not-asked'],
  ['a seat more', { seats: [...genuine.seats, { subject: 'eve', weight: 9, state: 'late' }] }, 'forged'],
  ['another question', { question: filed(1) }, 'forged'],
  ['another id', { id: 'other/round-1' }, 'forged'],
  ['another hub', { hub: hub.id }, 'forged'],
  ['no sealing', { sealed: undefined }, 'forged'],
])('refuses a certified file with %s', (_, change, reason) => {
  expect(() => verifyRound(certified(change), { mesh, keys })).toThrow(expect.objectContaining({ data: { reason } }));
});

it('counts what a partner has signed, and not what the verdict makes of it', () => {
  const file = certified({ verdict: filed([{ seat: 0, value: encodeValue(true) }]) });
  expect(verifyRound(file, { mesh }).answers[0]).toMatchObject({ value: true });
  expect(verifyRound(file, { mesh, keys }).answers[0]).toMatchObject({ value: false });
});

it.each([new Map(Object.entries(keys)), { acme: undefined }, null])(
  'refuses keys that would check nothing: %#',
  (given) => {
    expect(() => verifyRound(certified({}), { mesh, keys: given as never })).toThrow('keys must');
  },
);
