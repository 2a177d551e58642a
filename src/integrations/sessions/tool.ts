/** Defines MCP tools. A tool has a description and an input schema, and replies with text that names the next step. */
import * as v from 'valibot';
import { isQuorateError } from '../../base/errors.ts';
import { few } from '../../control/text.ts';
import type { CodingSession } from './session.ts';

/** Hosts give up on a tool after a minute. */
export const longestWaitSeconds = 50;

/** The number of paths listed for a claim. The rest are only counted. */
const maxPaths = 5;

export interface Tool<Fields extends v.ObjectEntries = v.ObjectEntries> {
  readonly description: string;
  readonly input: Fields;
  readonly isReadOnly?: boolean;
  /** Returns the text that the model reads. `signal` aborts when the host stops waiting. */
  run(
    session: CodingSession,
    input: v.InferOutput<v.ObjectSchema<Fields, undefined>>,
    signal: AbortSignal,
  ): Promise<string>;
}

/** Declares a tool, and infers the input type of `run` from its fields. */
export const tool = <Fields extends v.ObjectEntries>(declared: Tool<Fields>): Tool => declared as unknown as Tool;

export const waitSeconds = (meaning: string): v.OptionalSchema<v.GenericSchema<number>, undefined> =>
  v.optional(v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(longestWaitSeconds), v.description(meaning)));

/** Converts a `QuorateError` to an ordinary reply, so that the tool call does not fail. Rethrows other errors. */
export function refusal(error: unknown): string {
  if (!isQuorateError(error)) throw error;
  const { code, data } = error;
  // A client with a grant learns only that there is a holder.
  const isHidden = data['holder'] === true;
  if (code !== 'TIMED_OUT' || (data['purpose'] === undefined && !isHidden)) return error.message;
  return `${isHidden ? 'Another agent holds some of that' : claimed(data)}. Do something else first, or claim again with waitSeconds.`;
}

/** Describes the holder and purpose of a claim, or of a conflict error. A waiting claim has no token, or token 0. */
export function claimed({ agent, paths, purpose, token }: Readonly<Record<string, unknown>>): string {
  const names = few([paths].flat().map(String), maxPaths);
  return `${agent ?? 'Another agent'} ${token ? 'holds' : 'waits for'} ${names} (${purpose})`;
}
