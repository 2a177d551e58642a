/** Lets `quorate check` read the agreed state through a running node. Both directions carry encoded bytes. */
import * as v from 'valibot';
import { deploysOf } from '../../base/forwarding.ts';
import { argument, flag, type Kind, option, text } from '../field.ts';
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
    request: argument('[request]', 'the encoded query; without it, the answer is the names of the homes', bytes),
    home: option('--home <name>', 'the home to ask (default: the root)', text),
    isValue: option('--value', 'the request is the reference to a large value', flag),
  },
  async run(mesh, { request, home = '', isValue }): Promise<Uint8Array | readonly string[]> {
    const deploys = deploysOf(mesh);
    if (request === undefined) return deploys.homes();
    return isValue ? deploys.load(request, home) : deploys.query(request, home);
  },
});
