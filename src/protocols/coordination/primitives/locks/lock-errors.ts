/** Errors of locks. */
import * as v from 'valibot';
import { QuorateError } from '../../../../base/errors.ts';
import { noNode } from '../../../../base/identity/node-id.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import type { Value } from '../../../../base/value.ts';
import type { Answer } from '../../../store/declare.ts';
import type { ErrorMessages } from '../../../store/store.ts';
import { holderSchema, type KnownHolder } from './commands.ts';
import { graceMs } from './grace.ts';
import { type ClaimSpec, decodeClaim } from './path-set.ts';
import { refusalError } from './refusals.ts';

type Refusal = Extract<Answer, { ok: false }>;

type NameOf = (node: string) => string;

export function timedOut(name: string, afterMs: number, holder: KnownHolder | undefined, nameOf: NameOf): QuorateError {
  const claim = holder?.value && decodeClaim(holder.value);
  const taken = `${holder?.token === 0 ? 'requested earlier' : 'held'} by ${holder === undefined ? 'another node' : describeHolder(holder, claim, nameOf)}`;
  const message =
    afterMs === 0
      ? `'${name}' is ${taken}, and this call does not wait. Leave out wait: false to wait for it.`
      : `'${name}' was not granted within ${duration(afterMs)}: it is ${taken}. Raise timeoutMs to wait longer.`;
  return new QuorateError('TIMED_OUT', message, {
    name,
    afterMs,
    ...(holder === undefined ? {} : { holder: holder.node, token: holder.token }),
    ...claim,
  });
}

function describeHolder({ node, token }: KnownHolder, claim: ClaimSpec | undefined, nameOf: NameOf): string {
  if (claim === undefined) return `${node === noNode ? 'a run' : nameOf(node)} (token ${token})`;
  return `${claim.agent === undefined ? '' : `${claim.agent} on `}${nameOf(node)} (${claim.purpose})`;
}

const messages: ErrorMessages = {
  IDENTITY_IN_USE: ({ name }) =>
    `'${name}' was refused: a newer process has started with the identity of this node. Stop one of them, or give each a data directory of its own.`,
  ALREADY_EXISTS: ({ name, sort, permits, askedSort, asked }) =>
    `'${name}' is a ${sort} with ${permits} permits, and was asked for as a ${askedSort} with ${asked}. Use another name, or use the same options everywhere.`,
};

export function lockError(name: string, { code, data }: Refusal, nameOf: NameOf): QuorateError {
  if (data['reason'] === 'restored') {
    const next =
      data['stage'] === 'leases'
        ? `Try again in ${duration(graceMs)}, when the former leases have run out.`
        : "Every home must first say what it holds; 'quorate doctor' names those that have not.";
    const text = `'${name}' may have a holder that the validators lack, because they were restored. ${next}`;
    return new QuorateError(code, text, { ...data, name });
  }
  if (code === 'TIMED_OUT') return timedOut(name, 0, parsedHolder(data['holder']), nameOf);
  return refusalError({ code, data: { ...data, name } }, messages);
}

function parsedHolder(holder: Value): KnownHolder | undefined {
  const parsed = v.safeParse(holderSchema, holder);
  return parsed.success ? parsed.output : undefined;
}
