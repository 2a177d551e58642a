/** Queries an agreed state that no validator runs. */
import { homesPage } from '../../agents/shared/policy/home-commands.ts';
import { decodePayload, encodePayload } from '../../base/encoding/codec.ts';
import { answerIn, parseReply } from '../../protocols/store/client/answers.ts';
import type { Answer } from '../../protocols/store/declare.ts';
import { maxQueryBytes } from '../../protocols/store/machine/limits.ts';
import type { CoordinationMachine } from '../../protocols/store/machine/machine.ts';

export function askMachine(machine: CoordinationMachine, query: unknown): Answer {
  const decoded = decodePayload(machine.query(encodePayload(query, maxQueryBytes)));
  return answerIn(decoded.ok ? decoded.value : undefined);
}

/** Reads the root's list of homes. The field is absent for the state of a home, and for a mesh without homes. */
export function otherHomesIn(machine: CoordinationMachine): { otherHomes?: string[] } {
  const otherHomes: string[] = [];
  let after: string | undefined;
  do {
    const answer = askMachine(machine, { kind: 'homes.page', after });
    // A state that refuses the query can have no homes.
    const page = answer.ok ? parseReply(homesPage, answer.value) : undefined;
    for (const { name, isForgotten } of page?.homes ?? []) if (!isForgotten) otherHomes.push(name);
    after = page?.next;
  } while (after !== undefined);
  return otherHomes.length === 0 ? {} : { otherHomes };
}
