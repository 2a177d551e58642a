import { expect, it } from 'vitest';
import { decodeValue, encodeValue } from '../../../../../src/base/encoding/codec.ts';
import { verifyAuction } from '../../../../../src/certificates.ts';
import { createMesh } from '../../../../../src/index.ts';

it('verifies the result of an auction, and refuses one with a forged price', async () => {
  await using mesh = await createMesh();
  await mesh.registry.register('ada', () => undefined);
  const terms = { resource: 'gpu', mechanism: 'dutch', startPrice: 500, stepBy: 500, stepMs: 3_600_000 } as const;
  const auction = await mesh.coordination.auction(terms);
  await auction.bid(500, { as: 'ada' });
  const certificate = await auction.certificate();
  const trust = { local: mesh.id };
  expect(verifyAuction(certificate, trust)).toMatchObject({ winner: { agent: 'ada' }, price: 500 });
  const { value } = decodeValue(certificate.statement) as { value: object };
  const forged = { ...certificate, statement: encodeValue({ ...value, price: 1 }) };
  expect(() => verifyAuction(forged, trust)).toThrow(expect.objectContaining({ code: 'CERTIFICATE_INVALID' }));
});
