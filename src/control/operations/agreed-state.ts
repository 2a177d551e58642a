/** Lets `quorate check` read the agreed state through a running node. Both directions carry encoded bytes. */
import * as v from 'valibot';
import { deploysOf } from '../../base/forwarding.ts';
import { argument, flag, type Kind, option } from '../field.ts';
import { operation } from '../operation.ts';

const bytes: Kind<Uint8Array> = {
  schema: v.instance(Uint8Array, 'must be bytes'),
  parse: (typed) => Buffer.from(`${typed}`, 'base64'),
};

export const readState = operation({
  name: 'storage read',
  access: 'local',
  isReading: true,
  summary: 'answer a query of the agreed state',
  input: {
    request: argument('<request>', 'the encoded query', bytes),
    isValue: option('--value', 'the request is the reference to a large value', flag),
  },
  run: async (mesh, { request, isValue }) => (isValue ? deploysOf(mesh).load(request) : deploysOf(mesh).query(request)),
});
