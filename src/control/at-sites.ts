/** Sends an operator's command to the linked site that has its run, agent, queue or channel. `for-peers.ts` runs it there. */
import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import { type FindSite, findSite, type Operand, type OperatedSite } from '../base/links/operations.ts';
import type { Mesh } from '../node/mesh.ts';
import type { Fields, Input, Operation } from './operation.ts';

/** The commands that a site runs for its hub, each with the fields that name what it is about. */
const operands = new Map<string, readonly [Operand['sort'], ...fields: string[]]>([
  ['workflows show', ['values', 'id']],
  ['workflows steps', ['values', 'id']],
  ['workflows input', ['values', 'id']],
  ['workflows tree', ['chain', 'id']],
  ['workflows pause', ['run', 'id']],
  ['workflows resume', ['run', 'id']],
  ['workflows cancel', ['run', 'id']],
  ['workflows rerun', ['run', 'id', 'as']],
  ['workflows delete', ['run', 'ids']],
  ['inspect', ['agent', 'id']],
  ['tasks pause', ['home', 'queue']],
  ['tasks resume', ['home', 'queue']],
  ['channels list', ['home', 'home']],
  ['channels discard', ['home', 'home']],
  ['channels acknowledge', ['home', 'home']],
]);

/** Returns the zone or home in a name such as `zone/eu/mail`. */
export const zoneOfName = (name: string): string | undefined => /^zone\/([^/]+)\//.exec(name)?.[1];

/** Returns undefined for a command that no site runs, and for one that names nothing, such as `delete --ended`. */
export function operandOf({ name }: Operation, input: Input<Fields>): Operand | undefined {
  const [sort, ...fields] = operands.get(name) ?? [];
  const namesIn = (field: string): unknown => (field === 'queue' ? zoneOfName(String(input[field])) : input[field]);
  const names = fields.flatMap((field) => (namesIn(field) ?? []) as string | string[]);
  return sort === undefined || names.length === 0 ? undefined : { sort, names };
}

type Waiting = Parameters<FindSite>[1];

/** Resolves with the linked site that has an operand, if one has. */
export async function siteWith(mesh: Mesh, operand: Operand, options: Waiting): Promise<OperatedSite | undefined> {
  const find: FindSite | undefined = Reflect.get(mesh.workflows, findSite);
  return find?.(operand, options);
}

/** Returns the answer of a site, if it has the shape of the reply. */
export function checkAnswer(site: OperatedSite, reply: v.GenericSchema, answer: unknown): unknown {
  if (v.is(reply, answer)) return answer;
  const text = `The answer of the site '${site.name}' cannot be read. Compare the versions in 'quorate links'.`;
  throw new QuorateError('WRONG_VERSION', text, { link: site.name });
}

export function atSites(declared: Operation): Operation {
  const { name, reply = v.unknown(), acrossLinks } = declared;
  if (!operands.has(name)) return declared;
  return {
    ...declared,
    async run(mesh, input, context) {
      const { client, operator: by, reason, signal } = context;
      const options = { signal, timeoutMs: input['timeoutMs'] as number | undefined };
      // A site answers as to its own operator, with more than any grant covers.
      const operand = client === undefined ? operandOf(declared, input) : undefined;
      const site = operand && (await siteWith(mesh, operand, options));
      // Without consent, a hub can still cancel its calls.
      if (site === undefined || (acrossLinks && !site.hasConsented)) return declared.run(mesh, input, context);
      const answer = await site.run({ name, input, by, reason }, options).catch((error: unknown) => {
        if (declared.isReading || !isQuorateError(error, 'TIMED_OUT')) throw error;
        throw new QuorateError('UNKNOWN_OUTCOME', `The command may have taken effect. ${error.message}`, error.data);
      });
      return checkAnswer(site, reply, answer);
    },
  };
}
